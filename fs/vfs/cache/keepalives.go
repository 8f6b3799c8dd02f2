package cache

import (
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/broadcast"
)

const releasesMax = 16384

// keepalives renews the leases, and queues released ones for the next keepalive.
type keepalives struct {
	*table
	due      chan struct{}            // has a token when releases are waiting to be sent
	released []fs.LeaseRelease        // for the next keepalive
	sentAt   map[uint64]time.Duration // of each keepalive without a reply

	// A release that keeps a shared lease waits for the next keepalive, or was last sent with the
	// keepalive loweredAt, which has no reply yet.
	lowered   bool
	loweredAt uint64

	// unlisted is not nil while an Attach is under way whose list lacks the lease on a new inode.
	unlisted chan struct{}
}

// unconfirmedRelease stands for the releases in one keepalive that has no reply yet. If they are lost, the
// leader ends the session one time-out after it has sent their revocations. So the replies to keepalives
// in between must not prolong the other leases yet.
type unconfirmedRelease struct {
	keepalive uint64        // its Seq; unsent before it is sent
	until     time.Duration // leases may be used only before this time
}

const (
	unsent = math.MaxUint64
	// unconfirmedMax bounds table.unconfirmed. The last one takes in further releases.
	unconfirmedMax = 8
)

// awaitConfirmation is called just before a revoked lease is released, or a revocation is answered.
func (k *keepalives) awaitConfirmation() {
	if n := len(k.unconfirmed); n == 0 || n < unconfirmedMax && k.unconfirmed[n-1].keepalive != unsent {
		k.unconfirmed = append(k.unconfirmed, unconfirmedRelease{unsent, math.MaxInt64})
	}
	last := &k.unconfirmed[len(k.unconfirmed)-1]
	last.keepalive, last.until = unsent, min(last.until, k.holder.Until())
}

// KeepaliveDue returns a channel that has a token when a keepalive should be sent at once, to tell
// the leader of released leases.
func (k *keepalives) KeepaliveDue() <-chan struct{} { return k.due }

// BeginKeepalive is called before a keepalive is sent. It returns the released leases for it.
func (k *keepalives) BeginKeepalive(seq uint64) []fs.LeaseRelease {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.sentAt[seq] = k.cfg.Boottime()
	n := min(len(k.released), releasesMax)
	list := k.released[:n:n]
	if k.released = k.released[n:]; len(k.released) > 0 {
		broadcast.Notify(k.due)
		return list
	}
	if k.lowered {
		k.lowered, k.loweredAt = false, seq
	}
	if n := len(k.unconfirmed); n > 0 {
		k.unconfirmed[n-1].keepalive = min(k.unconfirmed[n-1].keepalive, seq)
	}
	return list
}

// Renew records that a keepalive, and so all earlier ones, got their replies. That prolongs all
// leases. timeout is that of the session.
func (k *keepalives) Renew(seq uint64, timeout time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if sent, ok := k.sentAt[seq]; ok {
		k.holder.Renew(sent, timeout)
	}
	k.unconfirmed = slices.DeleteFunc(k.unconfirmed, func(r unconfirmedRelease) bool { return r.keepalive <= seq })
	if k.loweredAt != 0 && seq >= k.loweredAt {
		k.loweredAt = 0
		k.changed.Announce()
	}
	maps.DeleteFunc(k.sentAt, func(other uint64, _ time.Duration) bool { return other <= seq })
}

// Reclaim returns the leases for a leader that may not know them. Only leases from that leader
// count from now on, and none before its first event.
func (k *keepalives) Reclaim() []fs.Lease {
	k.mu.Lock()
	defer k.mu.Unlock()
	clear(k.sentAt)
	k.lowered, k.loweredAt = k.lowered || k.loweredAt != 0, 0 // the new stream numbers its keepalives anew
	// The leader repeats its revocations before its first reply, and counts their time anew.
	if len(k.unconfirmed) > 0 {
		k.unconfirmed = []unconfirmedRelease{{1, k.until()}}
	}

	k.released = nil // they are not in the list, and their numbers would mean something else to another leader
	k.endUnlisted()
	return k.holder.Reclaim()
}

func (k *keepalives) endUnlisted() {
	if k.unlisted != nil {
		close(k.unlisted)
		k.unlisted = nil
	}
}

// AwaitListed is called before the journal commits new inodes. Attach sends the leader a list of
// leases, which lacks inodes that are created during the call. AwaitListed waits for such an Attach
// to end. Otherwise the old leader could commit the inodes, and a new leader could get the
// incomplete list and grant their leases to other mounts.
func (k *keepalives) AwaitListed(ctx context.Context) error {
	k.mu.Lock()
	unlisted := k.unlisted
	k.mu.Unlock()
	if unlisted == nil {
		return nil
	}
	select {
	case <-unlisted:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// queueRelease has the next keepalive tell the leader that a lease is released. That keepalive is
// sent at once, unless lazy is true.
func (k *keepalives) queueRelease(r fs.LeaseRelease, lazy bool) {
	k.lowered = k.lowered || r.Mode == fs.LeaseShared
	if k.released = append(k.released, r); !lazy || len(k.released) >= releasedMax {
		broadcast.Notify(k.due)
	}
}

// BeginDirect is called before a transaction is sent whose changes the records do not contain; see
// lease.Holder.BeginDirect. Unless ctx ends first, the caller must call end after the reply.
func (k *keepalives) BeginDirect(ctx context.Context) (end func(), err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.holder.BeginDirect()
	for k.lowered || k.loweredAt != 0 {
		changed := k.changed.Next()
		k.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		if k.mu.Lock(); ctx.Err() != nil {
			k.holder.EndDirect()
			return nil, fs.Unavailable(ctx.Err())
		}
	}
	return func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.holder.EndDirect()
	}, nil
}
