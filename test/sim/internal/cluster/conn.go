package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/leader"
)

// Link is the network of one machine.
type Link struct {
	Name         string
	Owner        fs.Owner                    // of its certificate; zero: there is none
	CutUntil     time.Time                   // all messages are lost before this time
	Rejects      bool                        // the sender of a request learns at once that the link is cut
	NoSpaceAt    time.Time                   // when the machine has last been told that the store or the log is full
	BlobFailedAt time.Time                   // when a storage node has last been unavailable to it
	FullSince    time.Time                   // when the nodes began to refuse its blobs, without a pause of FullAfter
	FullAt       time.Time                   // when they last did so
	Refused      func()                      // is called when the cluster has refused a transaction or a blob
	RefusedOp    func(fs.Op, fs.Code)        // is called, too, if one operation is the reason
	Attaches     func(fs.SessionID, fs.Held) // is called when an Attach reaches the leader
	Sends        func(*fs.Tx)                // is called by the goroutine that sends a transaction
	Conflicts    func(fs.SessionID)          // is called when a mount gets fs.Event.Conflict
	MovedLocks   func(from, to fs.SessionID) // is called when it gets the reply to a fs.LockReclaim.From
	Opens        func(*Conn)                 // is called when a process asks for a new session
}

// NewLink returns a link whose events nobody watches.
func NewLink(name string) *Link {
	return &Link{Name: name, Rejects: true, Refused: func() {}, RefusedOp: func(fs.Op, fs.Code) {},
		Attaches: func(fs.SessionID, fs.Held) {}, Sends: func(*fs.Tx) {}, Opens: func(*Conn) {},
		Conflicts: func(fs.SessionID) {}, MovedLocks: func(_, _ fs.SessionID) {}}
}

// FullAfter is for how long all nodes must be full before a mount may give up work; see docs/guarantees.md.
const FullAfter = 20 * time.Second

// Conn connects one process to the cluster. It implements fs.Meta and vfs.Blobs.
type Conn struct {
	Dead bool // the process sends and receives nothing; what it has sent may still arrive

	c    *Cluster
	link *Link

	attaches  int          // rises when a leader begins or ends an Attach
	attached  fs.SessionID // the newest session in one
	confirmed *stream      // has brought the last reply to a keepalive; may be nil
}

// Connect returns the connection for a new process.
func (c *Cluster) Connect(l *Link) *Conn { return &Conn{c: c, link: l} }

// These are the time-outs of metarpc.Client.
const (
	attemptTimeout = 2500 * time.Millisecond
	callTimeout    = 30 * time.Second
)

var errBroken = fmt.Errorf("the connection broke: %w", fs.ErrUnavailable)

func (n *Conn) isCut() bool { return time.Now().Before(n.link.CutUntil) }

// drops reports whether the network drops a message, which breaks its connection.
func (n *Conn) drops(d *rand.Rand) bool {
	if d.Float64() >= n.c.Lossy {
		return false
	}
	n.c.Reached[Dropped]++
	n.c.NoteDelay(n.link, retryDelay)
	return true
}

// noteLost records the wait for a reply that will never come.
func (n *Conn) noteLost(ctx context.Context) {
	context.AfterFunc(ctx, n.c.NoteDelay(n.link, callTimeout).End)
}

// Exchange sends one request, and waits for its reply. The request may also be served after an error.
func Exchange[T any](ctx context.Context, n *Conn, name string, serve func(context.Context) (T, error)) (none T, _ error) {
	if n.Dead || ctx.Err() != nil {
		return none, errors.Join(ctx.Err(), errBroken)
	}
	type reply struct {
		value T
		err   error
	}
	replies, d := make(chan reply, 2), n.c.Dice(n.link.Name+name)
	there, back := n.c.latencyOn(n.link, d), n.c.latencyOn(n.link, d)
	if d.Float64() < n.c.Late {
		back += Between(d, 5*time.Millisecond, 200*time.Millisecond)
	}
	dropsRequest, dropsReply := n.drops(d), n.drops(d)
	if d.Float64() < n.c.Lossy { // the sender gives up, and the request overlaps with the next attempt
		n.c.Reached[Repeated]++
		n.c.NoteDelay(n.link, retryDelay)
		there += Between(d, time.Millisecond, 100*time.Millisecond)
		replies <- reply{err: errBroken}
	}
	serving, cancel := leader.WithTimeout(n.c.life, there+operationTimeout)
	time.AfterFunc(there, func() {
		defer cancel()
		if n.isCut() {
			if n.link.Rejects {
				replies <- reply{err: errBroken}
			} else {
				n.noteLost(ctx)
			}
			return
		}
		var r reply
		if !dropsRequest {
			r.value, r.err = serve(serving)
		}
		if time.Sleep(back); dropsRequest || dropsReply || n.Dead {
			r = reply{err: errBroken}
		}
		if n.isCut() {
			n.noteLost(ctx)
		} else {
			replies <- r
		}
	})
	select {
	case r := <-replies:
		return r.value, r.err
	case <-ctx.Done():
		time.AfterFunc(there, cancel)
		return none, fmt.Errorf("%w: %w", fs.ErrTimeout, ctx.Err())
	}
}

// Call makes a call at the leader, and repeats it by the rules in raftmeta/metarpc/DESIGN.md. about is
// for the transcript.
func Call[T, About any](ctx context.Context, n *Conn, name string, about About,
	serve func(context.Context, *leader.Leader) (T, error)) (none T, _ error) {
	whole, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	end, _ := whole.Deadline()
	timeout, inDoubt := min(attemptTimeout, time.Until(end)/2), false
	wait := retry.Backoff{Min: 10 * time.Millisecond, Max: 500 * time.Millisecond}
	for {
		sent := n.c.Elapsed()
		value, got, err := attempt(whole, n, name, timeout, serve)
		n.c.Notef(n.link.Name, "    %s %v of %.6f: %v %v", name, about, sent.Seconds(), Verdict(err), got)
		switch code := fs.CodeOf(err); {
		case code == fs.CodeFenced && inDoubt:
			return none, fmt.Errorf("%w (%w)", err, fs.ErrUnavailable)
		case code == fs.CodeTimeout:
			timeout, inDoubt = 2*timeout, true
		case code == fs.CodeUnavailable || code == fs.CodeClosed:
			inDoubt = true
		case code != fs.CodeNotLeader:
			return value, err
		}
		if wait.Sleep(whole) != nil || n.Dead {
			if ctx.Err() != nil {
				return none, fmt.Errorf("%s: %w", name, ctx.Err())
			}
			return none, fmt.Errorf("%s: no leader has replied: %w", name, fs.ErrUnavailable)
		}
	}
}

// attempt carries the session and the leases of a call to the leader and back.
func attempt[T any](ctx context.Context, n *Conn, name string, timeout time.Duration,
	serve func(context.Context, *leader.Leader) (T, error)) (T, []fs.Lease, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	t, leases := n.c.term, fs.LeasesOf(ctx)
	if leases != nil {
		leases = new(*leases)
	}
	who := fs.Caller{Owner: n.link.Owner}
	who.Session, who.Epoch = fs.SessionOf(ctx)
	value, err := Exchange(ctx, n, name, func(ctx context.Context) (none T, _ error) {
		if t.ctx.Err() != nil {
			return none, t.NotLeader()
		}
		return serve(fs.WithLeases(fs.WithCaller(ctx, who), leases), t.leader)
	})
	if err != nil || leases == nil {
		return value, nil, err
	}
	*fs.LeasesOf(ctx) = *leases
	return value, leases.Got, nil
}
