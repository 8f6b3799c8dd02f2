package calls

import (
	"context"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// Document implements fs.Documents.
func (a *Admin) Document(ctx context.Context, name fs.DocumentName) (fs.Document, error) {
	return ask(ctx, &a.node, func(v state.View) (fs.Document, error) { return v.Document(name) })
}

// PutDocument implements fs.Documents.
func (a *Admin) PutDocument(ctx context.Context, d fs.Document) error {
	_, err := a.node.Change(ctx, &command.PutDocument{Document: d})
	return describe("store the document", string(d.Name), err)
}
