package restore

import (
	"context"
	"path"

	"dfs/fs"
)

// Bounds of a transaction. The cluster applies one at a time, so others wait for it.
const (
	batchOps   = 1024
	batchBytes = 2 << 20
	// A mount may store a flush of up to inlineBytes in the metadata, and a clone copies such data.
	inlineBytes = 64 << 10
)

// node is a name in the restored tree.
type node struct {
	dir  *node // nil for the top, whose name is its path
	name string
	ino  fs.Ino // 0: an earlier attempt has made it, and it was not looked up yet
	// namesLeft is how many further names the file has in the backup.
	namesLeft uint32
}

func (n *node) path() string {
	if n.dir == nil {
		return n.name
	}
	return path.Join(n.dir.path(), n.name)
}

// steps commits a sequence of steps, each of them once. Every attempt must go through the same sequence.
type steps struct {
	work  *workDir
	count uint64 // of the steps so far, with those that were skipped
	ops   []fs.Op
	bytes int
}

// nextIsDone reports whether an earlier attempt has committed the next step.
func (s *steps) nextIsDone() bool { return s.count < s.work.Steps }

// do adds the next step, unless an earlier attempt has committed it. ops gets the number of a node.
func (s *steps) do(ctx context.Context, n *node, ops func(fs.Ino) ([]fs.Op, error)) error {
	if s.count++; s.count <= s.work.Steps {
		return ctx.Err()
	}
	ino, err := s.resolve(ctx, n)
	if err != nil {
		return err
	}
	list, err := ops(ino)
	if err != nil {
		return err
	}
	for _, op := range list {
		s.ops, s.bytes = append(s.ops, op), s.bytes+payload(op)
	}
	if len(s.ops) < batchOps && s.bytes < batchBytes {
		return nil
	}
	return s.commit(ctx)
}

// payload returns about how many bytes an operation adds to the metadata, apart from a small record.
func payload(op fs.Op) int {
	// partial: the other operations are small
	switch o := op.(type) {
	case *fs.Create:
		return len(o.Target)
	case *fs.Setxattr:
		return len(o.Value)
	case *fs.Clone:
		return int(min(o.Len, inlineBytes))
	case *fs.Write:
		return len(o.Extents[0].Data)
	}
	return 0
}

func (s *steps) commit(ctx context.Context) error {
	if len(s.ops) == 0 {
		return nil
	}
	ops := s.ops
	s.work.Steps, s.ops, s.bytes = s.count, nil, 0
	return s.work.commit(ctx, ops...)
}

// resolve returns the number of a node.
func (s *steps) resolve(ctx context.Context, n *node) (fs.Ino, error) {
	if n.ino != 0 {
		return n.ino, nil
	}
	dir, err := s.resolve(ctx, n.dir)
	if err != nil {
		return 0, err
	}
	a, err := s.work.target.fs.Lookup(ctx, dir, n.name)
	n.ino = a.Ino
	return n.ino, err
}
