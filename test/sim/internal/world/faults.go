package world

import (
	"context"
	"time"

	"dfs/fs"
	"dfs/raftmeta/leader"
	"dfs/test/sim/internal/cluster"
)

// pickDuration returns how long a fault lasts: from a moment to several session time-outs.
func (c *caller) pickDuration() time.Duration {
	d := c.sessionTimeout() * []time.Duration{1, 10, 60, 110, 160, 400}[c.pick(6)] / 100
	c.Notef(c.name, "… for %v", d)
	return d
}

// setFor keeps a fault on for some time.
func setFor(until *time.Time, d time.Duration) {
	*until = later(*until, d)
	time.Sleep(d)
}

func (c *caller) failover() { c.Failover() }

// absence cuts the mount's machine off. The leader decides whether its session expires.
func (c *caller) absence() {
	d := c.pickDuration()
	c.NoteDelay(&c.link, d)
	c.link.Rejects = c.plan.Has(unreachable)
	setFor(&c.link.CutUntil, d)
}

// electionInAbsence gives the mount's session to a leader that knows neither its locks nor its open files.
func (c *caller) electionInAbsence() {
	d := c.sessionTimeout() * time.Duration(2+c.pick(3))
	c.Notef(c.name, "… for %v", d)
	c.NoteDelay(&c.link, d)
	c.link.CutUntil, c.link.Rejects = later(c.link.CutUntil, d), c.plan.Has(unreachable)
	time.Sleep(c.sessionTimeout() * time.Duration(c.pick(4)) / 2)
	c.Failover()
	time.Sleep(time.Until(c.link.CutUntil))
}

// endSession ends the mount's session as an operator does. The mount may not hear of it.
func (c *caller) endSession() {
	s, exists, _ := c.View().Session(c.proc.Session())
	if !exists {
		return
	}
	if c.pick(2) == 0 {
		c.absence()
	}
	c.endedByOperator = append(c.endedByOperator, s.ID)
	c.operate("EndSession", func(ctx context.Context, l *leader.Leader) error {
		defer c.NoteDelay(&c.link, c.sessionTimeout()*5/4)
		return l.EndSession(ctx, s.Session)
	})
}

const chained = "fault during a recovery"

// chain starts with a fault from which the mount must recover. Each further fault hits a step of the
// recovery from the one before it.
func (c *caller) chain() {
	links := []kind{{name: "absence", run: (*caller).absence}, {name: "failover", run: (*caller).failover},
		{name: "crash", run: (*caller).crash}, {name: "upgrade", run: (*caller).upgrade}}
	c.startLink(links[max(0, c.pick(5)-2)])
	for range 1 + c.pick(3) {
		for range 1 + c.pick(3)/2 {
			select {
			case <-c.recovers.Next():
			case <-time.After(c.aftermath()):
				return
			}
		}
		time.Sleep(cluster.Between(c.Dice("chain"), 10*time.Microsecond, 10*time.Millisecond))
		c.Reached[chained]++
		c.startLink(links[c.pick(6)%len(links)])
	}
}

func (c *caller) startLink(fault kind) {
	c.Notef(c.name, "FAULT %s, in a chain", fault.name)
	own := *c
	c.used++ // own takes the next choice
	c.faults.Go(func() { fault.run(&own) })
}

func (c *caller) storeDown() {
	d := c.pickDuration()
	c.NoteDelay(nil, d)
	setFor(&c.Store.DownUntil, d)
}

// storeFull refuses blobs without a warning, as when another program fills the disk.
func (c *caller) storeFull() { setFor(&c.Store.FullUntil, c.pickDuration()/10) }

func (c *caller) storeTight() { setFor(&c.Store.TightUntil, c.pickDuration()) }

// storeLow leaves so little space that the trash gives way, but enough for the writes.
func (c *caller) storeLow() {
	d := c.pickDuration()
	c.Store.TightUntil = later(c.Store.TightUntil, d)
	setFor(&c.Store.LowUntil, d)
}

func (c *caller) diskReplaced() {
	c.Notef("op", "replace the disk: %v", cluster.Verdict(c.Store.ReplaceDisk()))
}

func (c *caller) raiseLevel() { c.Notef("op", "raise the level: %v", cluster.Verdict(c.RaiseLevel())) }

func (c *caller) pickPath() string {
	return []string{"", "/" + sharedDir, "/" + sharedDir + "/" + names[0]}[c.pick(3)]
}

// quota sets a small quota, and removes it after a while.
func (c *caller) quota() {
	of := fs.QuotaOf{Path: c.pickPath()}
	if c.pick(3) == 0 {
		of = fs.QuotaOf{User: true, UID: user.UID + uint32(c.pick(2))}
	}
	change := fs.LimitChange{SetBytes: true, Limits: fs.Limits{Bytes: c.blocks.bytes(1 + c.pick(30))}}
	if c.pick(3) == 0 {
		change = fs.LimitChange{SetInodes: true, Limits: fs.Limits{Inodes: uint64(2 + c.pick(10))}}
	}
	c.operate("SetQuota", func(ctx context.Context, l *leader.Leader) error { return l.SetQuota(ctx, of, change) })
	time.Sleep(c.pickDuration())
	c.operate("RemoveQuota", func(ctx context.Context, l *leader.Leader) error { return l.RemoveQuota(ctx, of) })
}

func (c *caller) policy() {
	path := c.pickPath()
	c.operate("SetPolicy", func(ctx context.Context, l *leader.Leader) error {
		return l.SetPolicy(ctx, path, fs.Policy{Compress: fs.PolicyOn})
	})
	time.Sleep(c.pickDuration())
	c.operate("RemovePolicy", func(ctx context.Context, l *leader.Leader) error { return l.RemovePolicy(ctx, path) })
}

// operate runs a command of dfs. It may fail, because its directory or snapshot need not exist.
func (c *caller) operate(name string, command func(context.Context, *leader.Leader) error) {
	_ = c.operator.Command(c.life, name, command)
}
