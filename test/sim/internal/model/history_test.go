package model

import (
	"strings"
	"testing"
)

// script makes a history of calls on one file, which follow each other.
type script struct {
	*History
	now Moment
}

const file Ino = 2

func (s *script) call(m Mount) *Call {
	s.now += 2
	return &Call{Span: Span{s.now - 1, s.now}, ID: int(s.now / 2), Mount: m}
}

func (s *script) do(step string) {
	c := s.call(Mount(step[0] - 'a' + 1))
	switch step[2:] {
	case "write":
		s.Change(c, file, func(f *File) { f.Write(0, []Values{Is(1)}) })
	case "sees-it":
		s.See(c, file, func(f *File) { f.Read(0, 1, []Values{Is(1)}) })
	case "misses-it":
		s.See(c, file, func(f *File) { f.Read(0, 1, nil) })
	case "fsync", "fsync-fails":
		c.Unknown = step[2:] == "fsync-fails"
		s.Fsync(c, file)
	case "rename":
		c.Committed = c.End
		s.Naming(c, file)
	case "mkdir", "mkdir-lost":
		if step[2:] == "mkdir" {
			c.Committed = c.End
		}
		s.Names(c, func(t *Tree) { t.Create(Name{Root, "d"}, Ino(10+c.ID)) }, Root)
	case "loss":
		s.Losses = append(s.Losses, Loss{c.Span, c.Mount, file})
	default:
		panic(step)
	}
}

func TestCheck_AcceptsOnlyWhatTheGuaranteesAllow(t *testing.T) {
	for steps, allowed := range map[string]bool{
		"a:write b:sees-it":                                true,
		"a:write b:misses-it":                              false,
		"a:write a:loss b:misses-it":                       true,
		"a:write b:loss b:misses-it":                       false,
		"a:write a:loss b:misses-it b:sees-it":             false,
		"a:write a:fsync a:loss b:misses-it":               false,
		"a:write b:sees-it a:loss b:misses-it":             false,
		"a:write a:rename a:loss b:misses-it":              false,
		"a:write a:loss a:rename b:misses-it":              false,
		"a:write a:loss a:fsync b:misses-it":               false,
		"a:write a:loss a:fsync-fails a:fsync b:misses-it": true,
		"a:mkdir":         true,
		"a:mkdir b:mkdir": false,
		"a:mkdir-lost":    false,
	} {
		s := script{History: New()}
		for step := range strings.FieldsSeq(steps) {
			s.do(step)
		}
		if err := s.Check(); (err == nil) != allowed {
			t.Errorf("%s: got %v, want allowed = %t", steps, err, allowed)
		}
	}
}

// The suspended mount may have removed the file, and may commit that afterwards.
func TestLostLink_BesideTheWorkOfASuspendedMountLeavesNothing(t *testing.T) {
	s := script{History: New()}
	s.Hidden = []Loss{{Span{0, 10}, 1, file}}
	s.Link(s.call(2), func(t *Tree) { t.Link(file, Name{Root, "g"}) }, Root, file)
	s.do("b:loss")
	if len(s.nameEvents()) > 0 {
		t.Error("the link still counts")
	}
}
