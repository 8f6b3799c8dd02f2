package agent

import (
	"bytes"

	"golang.org/x/sys/unix"
)

// Change is a change that one mount makes while another one, which has cached the old state, is
// stopped. looks are calls that the other mount could answer from its cache.
type Change struct {
	Name  string
	Make  Request           // on the first mount; paths are relative to it
	Looks []Request         // on the other mount
	Stale func(Answer) bool // reports whether an answer shows the old state
}

func isThere(a Answer) bool { return a.Err == "" }

func IsMissing(a Answer) bool { return a.Errno == unix.ENOENT }

func Is(old string) func(Answer) bool {
	return func(a Answer) bool { return a.Err == "" && string(a.Data) == old }
}

// Changes returns changes to the files that prepareFence creates.
func Changes() []Change {
	old, now := bytes.Repeat([]byte("o"), 8192), bytes.Repeat([]byte("n"), 8192)
	return []Change{
		{"data", Request{Do: "write", Path: "data", Data: now},
			[]Request{{Do: "pread", Handle: "data", Len: 8192}, {Do: "read", Path: "data"}}, Is(string(old))},
		{"size", Request{Do: "truncate", Path: "size", Off: 5}, []Request{{Do: "stat", Path: "size"},
			{Do: "fstat", Handle: "size"}}, Is("8192 755")},
		{"name", Request{Do: "unlink", Path: "gone"}, []Request{{Do: "stat", Path: "gone"},
			{Do: "open", Path: "gone", To: "x"}}, isThere},
		{"no name", Request{Do: "mkdir", Path: "new"}, []Request{{Do: "stat", Path: "new"}}, IsMissing},
		{"moved", Request{Do: "rename", Path: "old name", To: "new name"}, []Request{{Do: "stat", Path: "old name"}}, isThere},
		{"listing", Request{Do: "write", Path: "list/two"}, []Request{{Do: "list", Path: "list"}}, Is("one")},
	}
}
