package record

import (
	"dfs/fs"
	"dfs/fs/wire"
)

// Document is the record of an fs.Document.
type Document struct {
	Version uint64
	Content fs.Secret
}

func (r *Document) wire(c *wire.Coder) {
	c.Uint64(&r.Version)
	c.String((*string)(&r.Content))
}

func DocumentKey(name fs.DocumentName) []byte { return []byte(KeyDocument + name) }

// ReadDocument returns an empty document if there is none.
func ReadDocument(r Reader, name fs.DocumentName) (fs.Document, error) {
	var d Document
	_, err := Get(r, DocumentKey(name), &d)
	return fs.Document{Name: name, Version: d.Version, Content: d.Content}, err
}
