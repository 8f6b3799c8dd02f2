package writeback

import (
	"context"

	"dfs/fs"
)

// FlushForClose flushes everything.
//
// Deprecated: Use Commit.
func (w *Writer) FlushForClose(ctx context.Context) error { return w.Commit(ctx) }

// Offload does nothing.
//
// Deprecated: The leader moves the data of small fsyncs to storage nodes.
func (w *Writer) Offload(context.Context, fs.Ino) {}

// OffloadIfFull does nothing.
//
// Deprecated: The leader moves the data of small fsyncs to storage nodes.
func (w *Writer) OffloadIfFull(context.Context, fs.Ino) {}

// NameRemoved is NameRemovedFrom for an unknown directory.
//
// Deprecated: Use NameRemovedFrom.
func (w *Writer) NameRemoved(a fs.Attr) { w.NameRemovedFrom(0, a) }
