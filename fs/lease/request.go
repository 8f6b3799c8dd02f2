package lease

import "dfs/fs"

// Kind is the purpose of a request.
type Kind uint8

// The kinds of requests. DESIGN.md says what each of them waits for.
const (
	Look   Kind = iota // read the inode once, without a lease
	Hold               // read the inode, and get a lease of Request.Mode if possible
	Change             // commit a transaction that changes the inode
	Stray              // a Change of pages from a shared memory mapping; it does not wait for shared leases
)

// Request is a session's request for one inode. The caller fills in the first six fields and
// passes the request to [Table.Ask]. The table owns it until Decided returns true.
type Request struct {
	Session fs.SessionID
	Ino     fs.Ino
	Kind    Kind
	Mode    Mode // for Hold: the wanted lease
	Page    bool // for Hold with Mode Shared: wait for the lease, instead of going on without one
	Direct  bool // has no effect

	// Grant is the reply to a Hold. If its Mode is None, the session may read or change the inode
	// once, at the leader, but must not cache it.
	Grant Grant
	// Ended says that the session has ended. Nothing was granted.
	Ended bool

	state state
}

type state uint8

const (
	waiting  state = iota
	admitted       // a Change or Stray whose transaction may be proposed; Table.End must follow
	finished
)

// Decided reports whether the request no longer waits.
func (r *Request) Decided() bool { return r.state != waiting }
