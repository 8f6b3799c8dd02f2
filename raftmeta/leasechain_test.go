package raftmeta

import (
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/internal/simnet"
	"dfs/test/must"
)

// An unlink keeps the lease on its directory while it waits for the holders of the file.
func TestSession_SurvivesARecallWhileItWaitsForAnotherSession(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		const timeout = time.Second
		c := shortSessions(t, 1, timeout, func(cfg *Config) { cfg.Timings.Operation = time.Minute })
		slow, middle, last := c.mount(), c.mount(), c.mount()
		file := middle.create("f")
		c.must(c.leader(), middle.tx(file))
		slow.hold(fs.LeaseShared, file.Ino)
		middle.hold(fs.LeaseExclusive, fs.RootIno)
		unlinked := middle.commit(c.leader(), &fs.Unlink{Parent: fs.RootIno, Name: "f"})
		ofFile := slow.recalled(file.Ino)
		created := last.commit(c.leader(), last.create("g"))
		ofDir := middle.recalled(fs.RootIno)
		for flushed := range uint64(15) {
			slow.beat(fs.Keepalive{Flushed: flushed + 1})
			middle.beat(fs.Keepalive{})
			last.beat(fs.Keepalive{})
			time.Sleep(timeout / 5)
		}
		slow.beat(slow.ack(ofFile))
		must.Succeed(t, <-unlinked)
		middle.beat(middle.ack(ofDir))
		must.Succeed(t, <-created)
	})
}
