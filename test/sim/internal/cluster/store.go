package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"dfs/blob"
	"dfs/blob/memstore"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// garbageGrace is for how long a node keeps a blob that no file uses.
const garbageGrace = 30 * time.Second

// Store is the storage node.
type Store struct {
	// Before these times the node fails all requests, refuses blobs, or reports little free space.
	DownUntil, FullUntil, TightUntil time.Time
	// Until SilentUntil, requests to store a blob get no reply, as if the node hung.
	SilentUntil time.Time
	// LowUntil ends a time within TightUntil in which the node reports even less.
	LowUntil time.Time
	// Refusals is the share of blobs that the node refuses at other times.
	Refusals float64
	// HasVoidVotes says that a log entry has voided votes during the run.
	HasVoidVotes bool

	c       *Cluster
	disk    *memstore.Store
	garbage map[fs.BlobID]time.Time // when Collect first saw each blob unused
}

func newStore(c *Cluster) *Store {
	return &Store{c: c, disk: memstore.New(memstore.Config{Node: "n1"}), garbage: map[fs.BlobID]time.Time{}}
}

func (s *Store) node() fs.NodeInfo {
	n := fs.NodeInfo{ID: "n1", Addr: "n1:1", State: fs.NodeAlive, Load: fs.Load{DiskTotalBytes: 1 << 40, DiskFreeBytes: 1 << 39}}
	if time.Now().Before(s.TightUntil) {
		n.Load.DiskTotalBytes, n.Load.DiskFreeBytes = 128<<20, 64<<20
	}
	if time.Now().Before(s.LowUntil) {
		n.Load.DiskFreeBytes = 28 << 20
	}
	return n
}

// Load returns what the node reports of its disk.
func (s *Store) Load() fs.Load { return s.node().Load }

// atStore makes one request to the storage node.
func atStore[T any](ctx context.Context, n *Conn, name string, id fs.BlobID, serve func(*Store) (T, error)) (T, error) {
	limited, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	value, err := Exchange(limited, n, name, func(context.Context) (none T, _ error) {
		if time.Now().Before(n.c.Store.DownUntil) {
			return none, errBroken
		}
		return serve(n.c.Store)
	})
	if errors.Is(err, fs.ErrTimeout) {
		err = errors.Join(ctx.Err(), errBroken)
	}
	if errors.Is(err, errBroken) {
		n.link.BlobFailedAt = time.Now()
	}
	if errors.Is(err, fs.ErrNoSpace) {
		n.link.NoSpaceAt = time.Now()
	}
	n.c.Notef(n.link.Name, "    %s %v: %v", name, id, Verdict(err))
	return value, err
}

func (n *Conn) Stage(ctx context.Context, tx blob.Tx, b *blob.Blob) ([]fs.NodeID, error) {
	if d := time.Until(n.c.Store.SilentUntil); d > 0 {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
	}
	return atStore(ctx, n, "Stage", b.ID, func(s *Store) ([]fs.NodeID, error) {
		if time.Now().Before(s.FullUntil) || s.c.Dice("store").Float64() < s.Refusals {
			n.link.Refused()
			return nil, fs.ErrNoSpace
		}
		return s.disk.Stage(s.c.life, tx, b)
	})
}

func (n *Conn) Get(ctx context.Context, info *fs.BlobInfo, off, length uint32) (*blob.Range, error) {
	sent := *info
	_, isRestricted := blob.FileRefOf(ctx)
	if isRestricted { // the node knows the checksum that such a mount is not told
		listed, _, _ := n.c.View().Blob(info.ID) // Get fails without it
		sent.Sum = listed.Sum
	}
	return atStore(ctx, n, "Get", info.ID, func(s *Store) (*blob.Range, error) {
		r, err := s.disk.Get(s.c.life, &sent, off, length)
		if err == nil && isRestricted {
			r = r.Cut(off, length)
		}
		return r, err
	})
}

// Bytes returns a blob without delay, or nil if it has been deleted.
func (s *Store) Bytes(info *fs.BlobInfo) []byte {
	r, err := s.disk.Get(context.Background(), info, 0, info.Length)
	if err != nil {
		return nil
	}
	return r.Data
}

// ReplaceDisk makes the node lose its staged blobs at the moment when the log records that. The other
// blobs stay, as if repair had brought them back.
func (s *Store) ReplaceDisk() error {
	return s.c.Propose(s.c.life, &command.VoidVotes{Node: s.node().ID})
}

func (s *Store) loseUnlisted() {
	s.HasVoidVotes = true
	for _, e := range must.Get(s.disk.Staged(context.Background())) {
		if _, listed, _ := s.c.View().Blob(e.ID); !listed {
			must.Do(s.disk.Delete(context.Background(), []fs.BlobID{e.ID}))
		}
	}
}

// Collect deletes the blobs that the state machine has given up: garbage after its grace time, and
// the blobs of transactions that can no longer be committed. The error names a blob that is neither
// in the state nor given up, which is normal only while its transaction runs.
func (s *Store) Collect() (undecided error) {
	v := s.c.View()
	var due, aborted []fs.BlobID
	for _, g := range must.Get(v.Garbage(fs.BlobID{}, blob.ListMax)) {
		if seen, ok := s.garbage[g.ID]; !ok {
			s.garbage[g.ID] = time.Now()
		} else if time.Since(seen) > garbageGrace {
			due = append(due, g.ID)
		}
	}
	for _, e := range must.Get(s.disk.Staged(context.Background())) {
		if _, listed, _ := v.Blob(e.ID); listed {
			continue
		}
		if must.Get(v.Outcome(e.Tx.ID, e.Tx.Epoch)) == state.Undecided {
			undecided = fmt.Errorf("blob %v of transaction %v", e.ID, e.Tx.ID)
		} else {
			aborted = append(aborted, e.ID)
		}
	}
	_ = s.disk.Delete(context.Background(), append(aborted, due...)) // memory does not fail
	if len(due) > 0 {
		s.c.Reached[Collected]++
		s.c.term.Propose(s.c.life, command.Encode(&command.DeleteBlobs{Blobs: due}), nil) // or in the next round
	}
	return undecided
}

// Collected counts the rounds that have deleted garbage, in Env.Reached.
const Collected = "route garbage collection"
