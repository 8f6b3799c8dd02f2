package tables

import (
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/lease"
	"dfs/test/sim/internal/workout"
)

// protocol connects a lease.Table with some Holders. Each step delivers one message.
type protocol struct {
	*workout.Run
	table   *lease.Table
	term    uint64
	inos    []fs.Ino
	holders []*holder
	calls   []*leaseCall
}

type holder struct {
	*lease.Holder
	id      fs.SessionID
	recalls []lease.Recall // in flight, in order
	acks    []lease.Ack
	uses    []use
}

// use is a call of a program that works under a lease.
type use struct {
	lease.Use
	ino  fs.Ino
	mode lease.Mode
}

type leaseCall struct {
	lease.Request
	by   *holder
	mark lease.Mark
	term uint64 // in which it has reached the table; 0: it is on its way
}

// Leases lets grants, revocations, releases and elections overtake each other.
func Leases(r *workout.Run) {
	p := &protocol{Run: r, inos: []fs.Ino{1, 2}[r.IntN(2):]}
	for i := range 2 + r.IntN(2) {
		p.holders = append(p.holders, &holder{Holder: lease.NewHolder(), id: fs.SessionID(i + 1)})
		p.holders[i].Renew(0, time.Hour)
	}
	p.elect()
	on := func(step func(*holder, fs.Ino)) func() {
		return func() { step(workout.Pick(r, p.holders...), workout.Pick(r, p.inos...)) }
	}
	r.Add("call", 20, on(p.call))
	r.Add("deliver", 40, p.deliver)
	r.Add("stream", 40, on(p.stream))
	r.Add("release", 40, on(p.release))
	r.MayAdd("use", 10, on(p.use))
	r.MayAdd("evict", 4, on(func(h *holder, ino fs.Ino) { h.Unwanted(ino, workout.Pick(r, lease.None, lease.Shared)) }))
	r.MayAdd("elect", 1, p.elect)
	r.Repeat(p.check)
	for left := 10_000; len(p.calls) > 0; left-- {
		workout.Pick(r, p.deliver, on(p.stream), on(p.release))()
		if p.check(); left == 0 {
			r.Failf("hang: the request %+v is never decided", p.calls[0].Request)
		}
	}
}

func (p *protocol) elect() {
	var live []fs.SessionID
	for _, h := range p.holders {
		live = append(live, h.id)
	}
	p.table, p.term = lease.NewTable(live), p.term+1
}

func (p *protocol) call(h *holder, ino fs.Ino) {
	if len(p.calls) > p.IntN(6) || p.table.Owes(h.id) {
		return
	}
	r := workout.Pick(p.Run, lease.Request{Kind: lease.Look}, lease.Request{Kind: lease.Change},
		lease.Request{Kind: lease.Hold, Mode: lease.Exclusive}, lease.Request{Kind: lease.Hold, Mode: lease.Shared, Page: p.OneIn(3)})
	r.Session, r.Ino = h.id, ino
	p.calls = append(p.calls, &leaseCall{Request: r, by: h, mark: h.Leave()})
}

// deliver takes a request to the table, or its reply to the mount.
func (p *protocol) deliver() {
	if len(p.calls) == 0 {
		return
	}
	i := p.IntN(len(p.calls))
	c := p.calls[i]
	p.Notef("%+v", c)
	switch {
	case c.term == 0 && !p.table.Owes(c.Session):
		c.term = p.term
		p.table.Ask(&c.Request)
		return
	case c.term == p.term && !c.Decided():
		return
	case c.term == p.term:
		p.table.End(&c.Request)
	}
	c.by.Granted(c.mark, c.term, c.Grant)
	c.by.Back()
	p.calls = slices.Delete(p.calls, i, i+1)
}

// stream attaches a mount, or delivers a message of its stream.
func (p *protocol) stream(h *holder, _ fs.Ino) {
	p.Notef("%+v", h)
	switch {
	case p.table.Owes(h.id):
		h.recalls, h.acks = nil, nil
		for _, g := range h.Reclaim() {
			if !p.table.Reclaim(h.id, g.Ino, g.Mode) {
				p.Failf("lease: session %d cannot reclaim %+v", h.id, g)
			}
		}
		p.table.Told(h.id)
		p.table.Step()
		h.Attached(p.term)
	case len(h.recalls) > 0 && p.OneIn(2):
		if ack, isDone := h.Recalled(h.recalls[0]); isDone {
			h.acks = append(h.acks, ack)
		}
		h.recalls = h.recalls[1:]
	case len(h.acks) > 0:
		p.table.Ack(h.id, h.acks[0])
		h.acks = h.acks[1:]
	}
}

func (p *protocol) use(h *holder, ino fs.Ino) {
	mode := workout.Pick(p.Run, lease.Shared, lease.Exclusive)
	if u, ok := h.Begin(ino, mode, 0); ok {
		h.uses = append(h.uses, use{u, ino, mode})
	}
}

// release takes the next step towards the release of a lease.
func (p *protocol) release(h *holder, ino fs.Ino) {
	switch {
	case h.Closable(ino):
		if h.Close(ino); h.mayUse(ino) == lease.Exclusive {
			p.Failf("lease: session %d may change inode %d after its last flush", h.id, ino)
		}
	case h.Idle(ino):
		if ack, ok := h.GiveBack(ino); ok {
			h.acks = append(h.acks, ack)
		}
	case len(h.uses) > 0:
		h.uses[0].Done()
		h.uses = h.uses[1:]
	}
}

// mayUse returns the strongest mode under which a call works, or could begin.
func (h *holder) mayUse(ino fs.Ino) (most lease.Mode) {
	for mode := lease.Shared; mode <= lease.Exclusive; mode++ {
		if u, ok := h.Begin(ino, mode, 0); ok {
			u.Done()
			most = mode
		}
	}
	for _, u := range h.uses {
		if u.ino == ino {
			most = max(most, u.mode)
		}
	}
	if h.Readable(ino, 0) > 0 {
		most = max(most, lease.Shared)
	}
	return most
}

func (p *protocol) check() {
	recalls, decided := p.table.Take()
	for _, r := range recalls {
		h := p.holders[r.Session-1]
		h.recalls = append(h.recalls, r)
	}
	for _, r := range decided {
		p.checkOthers(r.Session, r.Ino, lease.Shared)
	}
	for _, c := range p.calls {
		if c.term == p.term && c.Kind == lease.Change && c.Decided() {
			p.checkOthers(c.Session, c.Ino, lease.None)
		}
	}
	for _, h := range p.holders {
		for _, ino := range p.inos {
			if mode := h.mayUse(ino); mode > p.table.Holds(h.id, ino) && !p.table.Owes(h.id) {
				p.Failf("lease: session %d uses mode %v on inode %d, which the leader does not know", h.id, mode, ino)
			} else if mode == lease.Exclusive {
				p.checkOthers(h.id, ino, lease.None)
			}
		}
	}
}

func (p *protocol) checkOthers(s fs.SessionID, ino fs.Ino, most lease.Mode) {
	for _, h := range p.holders {
		if h.id != s && h.mayUse(ino) > most {
			p.Failf("lease: session %d works on inode %d, while session %d may use mode %v", s, ino, h.id, h.mayUse(ino))
		}
	}
}
