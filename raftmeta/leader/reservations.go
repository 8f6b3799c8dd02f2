package leader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/reservations"
	"dfs/raftmeta/space"
	"dfs/raftmeta/state"
)

const (
	// spaceMargin is the least space that reservations leave free on each node, bytes.
	spaceMargin = 64 << 20
	// spaceShort is the free space of the cluster, bytes for each session, below which mounts have
	// to ask.
	spaceShort = 256 << 20
)

// clusterSpace is the account for the space of the whole cluster.
var clusterSpace = fs.QuotaID{}

// Reserve implements fs.Space: it reserves space for what a mount has yet to flush or commit.
func (l *Leader) Reserve(ctx context.Context, s fs.Session, add fs.Addition, back fs.Return) (fs.Reservation, error) {
	defer l.sessions.extendUntil(s.ID)() // it may wait for other mounts to report their deletions
	granted, err := l.decideReservation(ctx, s, &add, back)
	if err != nil {
		return fs.Reservation{}, fmt.Errorf("reserve space for inode %d: %w", add.Ino, err)
	}
	return granted, nil
}

func (l *Leader) decideReservation(ctx context.Context, s fs.Session, add *fs.Addition, back fs.Return) (fs.Reservation, error) {
	e, err := l.ownSession(ctx, s)
	if err != nil {
		return fs.Reservation{}, err
	}
	if full := l.logSpace.full.Load(); full != nil { // what is left is for data that was accepted before
		return fs.Reservation{}, errNoLogSpace(*full)
	}
	barrier := l.barrierNumber() != 0
	p, err := l.payers(ctx, e.Session, add)
	if err != nil {
		return fs.Reservation{}, err
	}
	if add.Announced > 0 {
		return fs.Reservation{}, l.checkAnnounced(ctx, s.ID, add)
	}
	want := add.Usage
	counting := p.counting || barrier
	if counting {
		want.Inodes = 0
	}
	r, list, err := l.grantWithDeleted(ctx, s.ID, add, want, back)
	if _, gone := l.sessions.find(ctx, s); errors.Is(gone, fs.ErrFenced) { // it has ended meanwhile
		l.reservations.Drop(s.ID)
		return fs.Reservation{}, gone
	}
	r.Class = p.class
	r.Tree, r.Counting = p.tree, counting || p.elsewhere || p.prepaid > 0
	if err == nil && (r.Bytes < want.Bytes || r.Inodes < want.Inodes) {
		err = l.takeFromAway(s.ID, list, want, r.Wait)
	}
	// A limit may be reached before a flush, so the mount must write through. The grant above keeps
	// that write from taking what others have reserved.
	if barrier || counting && l.hasLimits() {
		r.Bytes = 0
	}
	if l.lacksMargin(list) {
		r.Bytes, r.Inodes = 0, 0
	}
	if r.Wait && (r.Bytes < want.Bytes || r.Inodes < want.Inodes) {
		l.sessions.extendOnce(s.ID) // other calls of the mount may wait behind this one, and keep their leases
	}
	return r, err
}

// lacksMargin reports whether a quota is too full for mounts to buffer changes safely. An operation
// without a reservation, such as a rename, can use up reserved space. Below LevelOverdraft, the state
// machine would then refuse the buffered changes, and they would be lost.
func (l *Leader) lacksMargin(accounts []reservations.Account) bool {
	margin := fs.Usage{Bytes: 64 << 20, Inodes: 8192} // the state machine's overdraftBytes and overdraftInodes
	return l.sessions.level.Load() < state.LevelOverdraft && slices.ContainsFunc(exhausted(accounts, margin), isQuota)
}

func isQuota(a reservations.Account) bool { return a.ID != clusterSpace }

// hasLimits returns false if it is certain that no quota has a limit.
func (l *Leader) hasLimits() (has bool) {
	err := l.local(func(s *readView) (err error) {
		has, err = s.HasLimits()
		return err
	})
	return has || err != nil
}

// grantReservation reserves in the accounts that pay for an addition, and returns these.
func (l *Leader) grantReservation(s fs.SessionID, add *fs.Addition, want fs.Usage,
	back fs.Return) (r fs.Reservation, list []reservations.Account, err error) {
	if left := l.spaceLeft(l.log.Nodes()); left < l.sessions.shortage() {
		list = append(list, reservations.Account{ID: clusterSpace, Left: fs.Usage{Bytes: left, Inodes: reservations.Unlimited}})
	}
	r, err = l.reservations.GrantFrom(s, func() ([]reservations.Account, error) {
		quotas, err := l.quotasOf(add)
		list = append(list, accountsOf(quotas)...)
		return list, err
	}, want, back)
	return r, list, err
}

// quotasOf returns the quotas that pay for an addition, with limits that include what an upload has prepaid.
func (l *Leader) quotasOf(add *fs.Addition) (quotas []state.Payer, err error) {
	err = l.local(func(s *readView) (err error) {
		prepaid, whole, err := s.Prepaid(add.Ino)
		if whole || err != nil {
			return err
		}
		_, quotas, err = s.PayersOfAddition(add)
		for i := range quotas {
			if q := &quotas[i]; prepaid > 0 && q.Limits.Bytes > 0 {
				q.Limits.Bytes = max(q.Limits.Bytes, q.Used.Bytes+q.Left()+prepaid)
			}
		}
		return err
	})
	return quotas, err
}

func accountsOf(quotas []state.Payer) (list []reservations.Account) {
	for i := range quotas {
		list = append(list, accountOf(&quotas[i]))
	}
	return list
}

// exhausted returns the accounts that leave too little, whatever is reserved.
func exhausted(accounts []reservations.Account, want fs.Usage) []reservations.Account {
	return slices.DeleteFunc(slices.Clone(accounts), func(a reservations.Account) bool {
		return a.Left.Bytes >= want.Bytes && a.Left.Inodes >= want.Inodes
	})
}

// takeFromAway is called when a session has not got the space that it wants. It ends the sessions that
// are away and keep space in these accounts: by reservations if the caller waits for those, or by pins on
// orphans if an account is exhausted.
func (l *Leader) takeFromAway(by fs.SessionID, accounts []reservations.Account, want fs.Usage, waits bool) error {
	t := l.sessions
	absent := t.absent()
	if len(absent) == 0 {
		return nil
	}
	var holders []fs.SessionID
	if waits {
		holders = l.reservations.Holders(accounts, want)
	}
	orphans, err := l.orphansCharged(exhausted(accounts, want))
	t.mu.Lock()
	defer t.mu.Unlock()
	t.endIfAway(holders, by, "the space that it has reserved")
	t.endIfAway(slices.DeleteFunc(absent, func(id fs.SessionID) bool {
		e := t.sessions[id]
		return e == nil || !slices.ContainsFunc(orphans, func(ino fs.Ino) bool { return t.pins.keeps(e, ino) })
	}), by, "the space of removed files that it has open")
	return err
}

// orphansCharged lists the orphans that are charged to one of some accounts.
func (l *Leader) orphansCharged(accounts []reservations.Account) (list []fs.Ino, err error) {
	if len(accounts) == 0 {
		return nil, nil
	}
	has := func(id fs.QuotaID) bool {
		return slices.ContainsFunc(accounts, func(a reservations.Account) bool { return a.ID == id })
	}
	err = l.local(func(s *readView) error {
		orphans, err := s.Orphans(0, reapRound)
		for i := 0; i < len(orphans) && err == nil; i++ {
			var payers []state.Payer
			_, payers, err = s.PayersFor(orphans[i], nil)
			if has(clusterSpace) || slices.ContainsFunc(payers, func(p state.Payer) bool { return has(p.ID) }) {
				list = append(list, orphans[i])
			}
		}
		return err
	})
	return list, err
}

// accountOf returns what a quota leaves.
func accountOf(p *state.Payer) reservations.Account {
	a := reservations.Account{ID: p.ID, Left: fs.Usage{Bytes: reservations.Unlimited, Inodes: reservations.Unlimited}}
	if p.Limits.Bytes > 0 {
		a.Left.Bytes = p.Left()
	}
	if p.Limits.Inodes > 0 {
		a.Left.Inodes = p.Limits.Inodes - min(p.Used.Inodes, p.Limits.Inodes)
	}
	return a
}

// spaceLeft estimates how many bytes can still be written: the free space on the min-replicas-th
// emptiest node that takes blobs, less a margin. It is unlimited while gossip does not know any
// node.
func (l *Leader) spaceLeft(event fs.Event) uint64 {
	var free []uint64
	known := false
	for i := range event.Nodes {
		node := &event.Nodes[i]
		known = known || node.State != fs.NodeUnknown
		switch can, load := space.Of(node), &node.Load; {
		case !can.TakesWrites && !can.StandsIn:
		case load.DiskTotalBytes == 0 && load.DiskFreeBytes == 0: // it takes blobs, and is opening a disk
			free = append(free, math.MaxUint64)
		default:
			margin := max(spaceMargin, space.Tight.Bytes(load.DiskTotalBytes))
			free = append(free, load.DiskFreeBytes-min(load.DiskFreeBytes, margin))
		}
	}
	switch {
	case !known:
		return math.MaxUint64
	case len(free) < max(event.MinReplicas, 1):
		return 0
	}
	slices.SortFunc(free, func(a, b uint64) int { return cmp.Compare(b, a) })
	left := free[max(event.MinReplicas, 1)-1]
	return left - min(left, l.recent.bytes())
}

// addLimits says in an event whether mounts have to reserve space before they accept data, and whether
// they can do that for inodes, too.
func (l *Leader) addLimits(event *fs.Event) {
	event.Barrier = l.barrierNumber() // before the state is read, which has the new limit afterwards
	limited := false
	err := l.local(func(s *readView) (err error) {
		if limited, err = s.HasLimits(); err == nil && !limited {
			limited, err = s.HasBorders() // only reservations tell a mount which links would cross them
		}
		if err == nil && !limited { // or which class of disks its data wants
			var class string
			class, err = s.classOfNewData(fs.RootIno)
			limited = class != ""
		}
		return err
	})
	short := err != nil || event.Barrier != 0 ||
		l.logSpace.full.Load() != nil || l.spaceLeft(*event) < l.sessions.shortage()
	event.Limits = limited || short
	event.ReservesInodes = !short
}

// shortage is the free space below which the sessions could fill the cluster before they hear that
// they have to reserve. Those that are away accept no data.
func (t *sessionTable) shortage() (bytes uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return uint64(len(t.sessions)-len(t.awayIDs)) * spaceShort
}

func (t *sessionTable) ids() []fs.SessionID {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Keys(t.sessions))
}
