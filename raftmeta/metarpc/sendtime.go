package metarpc

import (
	"math/rand/v2"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/raftmeta/metapb"
)

// processClock is the fs.SendTime.Clock of this process. It is never 0.
var processClock = rand.Uint64() | 1

// sendTimeNow returns the send time of a message that is about to be sent. It is nil if the clock
// cannot be read, which only makes the reply slower.
func sendTimeNow() *metapb.SendTime {
	var now unix.Timespec
	if unix.ClockGettime(unix.CLOCK_BOOTTIME, &now) != nil {
		return nil
	}
	return &metapb.SendTime{Clock: processClock, Nanos: now.Nano()}
}

func fromSendTime(t *metapb.SendTime) fs.SendTime {
	return fs.SendTime{Clock: t.GetClock(), At: time.Duration(t.GetNanos())}
}
