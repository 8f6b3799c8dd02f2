package changes

import (
	"errors"

	"dfs/fs"
	"dfs/raftmeta/state"
)

// truncatedBy returns the file whose size an operation sets, or 0.
func truncatedBy(op fs.Op) fs.Ino {
	if o, ok := op.(*fs.Setattr); ok && o.Set&fs.SetSize != 0 {
		return o.Ino
	}
	return 0
}

// recordSize remembers the size of a file that an operation truncates.
func (s *Step) recordSize(v state.View, op fs.Op) error {
	ino := truncatedBy(op)
	if _, found := s.sizes[ino]; found || ino == 0 {
		return nil
	}
	attr, err := v.Getattr(ino)
	if s.sizes[ino] = attr.Size; errors.Is(err, fs.ErrNotExist) { // the transaction may create it
		return nil
	}
	return err
}

// followSize notes the size after operation i, and returns Observation.Discards.
func (s *Step) followSize(i int, after *fs.Attr) (discards bool) {
	before, found := s.sizes[after.Ino]
	if !found || s.cutContinues(i, after) {
		return false
	}
	s.sizes[after.Ino] = after.Size
	return truncatedBy(s.tx.Ops[i]) != 0 && (after.Size < before || after.Size == 0)
}

// cutContinues reports whether operation i is a truncation that the same user continues with the next one.
func (s *Step) cutContinues(i int, after *fs.Attr) bool {
	ops := s.tx.Ops[i:]
	return len(ops) > 1 && truncatedBy(ops[0]) == after.Ino && truncatedBy(ops[1]) == after.Ino &&
		ops[1].(*fs.Setattr).Size <= after.Size && s.tx.Actors.Of(i) == s.tx.Actors.Of(i+1)
}
