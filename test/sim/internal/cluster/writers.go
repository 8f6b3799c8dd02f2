package cluster

import (
	"context"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/leader"
)

// CheckWriter implements fs.WriterChecker.
func (n *Conn) CheckWriter(ctx context.Context, s fs.Session, writer fs.SessionID, inos []fs.Ino) (fs.Writing, error) {
	sent := slices.Clone(inos)
	return Call(ctx, n, "CheckWriter", writer, func(ctx context.Context, l *leader.Leader) (fs.Writing, error) {
		return l.CheckWriter(ctx, s, writer, sent)
	})
}
