package redo

import (
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/fs/wire"
	"dfs/raftmeta/command"
)

// Step is an operation with what it depends on.
type Step struct {
	Op  fs.Op
	Was [2]fs.Ino // what the names in its Effects have referred to; 0: nothing
}

func stepsOf(ops []fs.Op, results []fs.Result) []Step {
	steps := make([]Step, len(ops))
	for i, op := range ops {
		steps[i].Op = op
		if e := op.Effects(); len(e.Names) > 0 && !e.NewNames {
			steps[i].Was = [2]fs.Ino{results[i].Attr.Ino, results[i].Replaced.Ino}
		}
		if rename, is := op.(*fs.Rename); is && results[i].Parent.Ctime != rename.Time { // both names are of one file
			steps[i].Was[1] = steps[i].Was[0]
		}
	}
	return steps
}

// doesNothing reports whether a step is a rename between two names of one file.
func (s Step) doesNothing() bool { return s.Was[0] != 0 && s.Was[0] == s.Was[1] }

// givesName reports whether a step is a rename or a link.
func (s Step) givesName() bool {
	e := s.Op.Effects()
	return len(e.Names) == 2 || e.NewNames && e.Creates == 0
}

// unnamed returns the inode that a step removes or replaces under one of its names, or 0.
func (s Step) unnamed() fs.Ino {
	switch rename, is := s.Op.(*fs.Rename); {
	case !is:
		return s.Was[0]
	case rename.Flags&fs.RenameExchange == 0:
		return s.Was[1]
	}
	return 0
}

// inos returns the inodes that a step creates or changes. One may be there twice.
func (s Step) inos() []fs.Ino {
	e := s.Op.Effects()
	return slices.DeleteFunc(append(e.Changes, e.Creates, s.Was[0], s.Was[1]), func(ino fs.Ino) bool { return ino == 0 })
}

// subject returns the inode that a step creates, names, moves, removes or changes.
func (s Step) subject() fs.Ino {
	switch e := s.Op.Effects(); {
	case e.Creates != 0:
		return e.Creates
	case s.Was[0] != 0:
		return s.Was[0]
	default:
		return e.Changes[0]
	}
}

// An entry is the actor and the steps. If the step is a Write, it has one extent without data, and
// the bytes are the rest of the entry.
func wireEntry(c *wire.Coder, steps *[]Step, by *fs.Actor) {
	c.Bool(&by.Known)
	wire.Uint(c, &by.UID)
	c.String(&by.Account)
	c.Uint64(&by.Process)
	wire.Slice(c, steps, func(c *wire.Coder, s *Step) {
		command.WireOp(c, &s.Op)
		wire.Uint(c, &s.Was[0])
		wire.Uint(c, &s.Was[1])
	})
}

func encode(steps []Step, by fs.Actor) []byte {
	c := wire.Encoder(make([]byte, 0, 96))
	wireEntry(c, &steps, &by)
	return c.Bytes()
}

// decode keeps entry.
func decode(entry []byte) (steps []Step, by fs.Actor, err error) {
	c := wire.Decoder(entry)
	wireEntry(c, &steps, &by)
	if c.Err() != nil {
		return nil, by, c.Err()
	}
	if write, is := steps[0].Op.(*fs.Write); is {
		write.Extents[0].Data = entry[uint64(len(entry))-write.Extents[0].Len:]
	}
	return steps, by, nil
}

// mustDecode is decode for an entry that this process has written or read before.
func mustDecode(entry []byte) ([]Step, fs.Actor) {
	steps, by, err := decode(entry)
	if err != nil {
		panic(fmt.Sprint("an entry of the redo log has changed: ", err))
	}
	return steps, by
}
