package agent

import (
	"testing"

	"dfs/test/harness"
)

// Side is one of the two mounts, with a process that uses it.
type Side struct {
	*harness.Mount
	*Agent
}

func NewSide(t *testing.T, c *harness.Cluster, flags ...string) Side {
	t.Helper()
	return Side{c.Mount(flags...), Start(t)}
}

// Does makes a call that must succeed.
func (s Side) Does(r Request) string {
	s.Agent.T.Helper()
	return s.Do(In(s.Mount, r))
}

// Again repeats steps n times. n is chosen so that this takes about a second.
func (s Side) Again(n int, steps ...Request) Pending {
	s.Agent.T.Helper()
	for i := range steps {
		steps[i] = In(s.Mount, steps[i])
	}
	return s.Begin(Request{Do: "repeat", Len: n, Steps: steps})
}

// Opened opens a file for reading and writing. The handle gets the name of the file.
func (s Side) Opened(name string, flags int) {
	s.Agent.T.Helper()
	s.Does(Request{Do: "open", Path: name, To: name, Flags: flags})
}

// Mapped maps an open file. The mapping gets the name of the file.
func (s Side) Mapped(name string, size, writable int) {
	s.Agent.T.Helper()
	s.Does(Request{Do: "mmap", Handle: name, To: name, Len: size, Flags: writable})
}

// In returns the request with paths in the mount.
func In(m *harness.Mount, r Request) Request {
	if r.Path != "" {
		r.Path = m.Path(r.Path)
	}
	if r.Do == "rename" {
		r.To = m.Path(r.To)
	}
	return r
}
