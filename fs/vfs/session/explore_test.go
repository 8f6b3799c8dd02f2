package session

import (
	"context"
	"slices"
	"testing"

	"dfs/fs"
)

const explored fs.Ino = 7

// pinWorld is a mount with one inode, the keepalives in flight, and the leader's copy of the set.
type pinWorld struct {
	*Pins
	inFlight   []fs.Keepalive
	seq, heard uint64
	attaching  *fs.Held
	atLeader   bool
}

// pinSteps are the events. Each returns false if it cannot happen now.
var pinSteps = []struct {
	name string
	do   func(*pinWorld) bool
}{
	{"call", (*pinWorld).call},
	{"hold", (*pinWorld).hold},
	{"release", (*pinWorld).release},
	{"send", (*pinWorld).send},
	{"deliver", (*pinWorld).deliver},
	{"ack", (*pinWorld).ack},
	{"attach", (*pinWorld).attach},
}

func (w *pinWorld) call() bool {
	impatient, cancel := context.WithCancel(context.Background())
	cancel()
	if w.Hold(impatient, explored) == nil {
		w.atLeader = true
		w.Reported(explored)
	}
	return true
}

func (w *pinWorld) hold() bool {
	if e := w.pins[explored]; e != nil && e.uncalled {
		return false
	}
	w.HoldAgain(explored)
	return true
}

func (w *pinWorld) release() bool {
	held := w.IsHeld(explored)
	if held {
		w.Release(explored)
	}
	return held
}

func (w *pinWorld) send() bool {
	if w.attaching != nil {
		return false
	}
	w.seq++
	k := fs.Keepalive{Seq: w.seq, Unpins: w.TakeUnpins(w.seq), Pins: w.TakeUnreported()}
	if w.seq == 1 {
		k.Pins = append(k.Pins, w.Unlisted()...)
	}
	w.inFlight = append(w.inFlight, k)
	return true
}

func (w *pinWorld) deliver() bool {
	if len(w.inFlight) == 0 {
		return false
	}
	k := w.inFlight[0]
	w.inFlight, w.heard = w.inFlight[1:], k.Seq
	w.atLeader = (w.atLeader || len(k.Pins) > 0) && len(k.Unpins) == 0
	return true
}

func (w *pinWorld) ack() bool {
	due := w.attaching == nil && w.heard > w.acked
	if due {
		w.Acknowledged(w.heard)
	}
	return due
}

// attach begins or ends the change to a new leader.
func (w *pinWorld) attach() bool {
	if w.attaching == nil {
		w.attaching = &fs.Held{Pins: w.List()}
		return true
	}
	*w = pinWorld{Pins: w.Pins, atLeader: len(w.attaching.Pins) > 0}
	w.Reattached()
	return true
}

func (w *pinWorld) settle() {
	if w.attaching != nil {
		w.attach()
	}
	for range 2 { // a pin may wait for an unpin
		for w.send(); w.deliver(); {
			w.ack()
		}
	}
}

func TestPins_TheLeaderGetsTheSetInEveryOrderOfEvents(t *testing.T) {
	var explore func(path []int)
	explore = func(path []int) {
		w := &pinWorld{Pins: NewPins()}
		var names []string
		for _, i := range path {
			names = append(names, pinSteps[i].name)
			if possible := pinSteps[i].do(w); !possible {
				return
			}
		}
		held := w.IsHeld(explored)
		if held && !w.IsUnreported(explored) && !w.atLeader {
			t.Fatalf("%v: the leader lacks a reported pin", names)
		}
		w.settle()
		if w.atLeader != held || w.Has(explored) != held || w.AnyUnreported() {
			t.Fatalf("%v: in the end the leader has %v, and the mount %+v", names, w.atLeader, w.pins[explored])
		}
		for i := 0; i < len(pinSteps) && len(path) < 7; i++ {
			explore(append(slices.Clip(path), i))
		}
	}
	explore(nil)
}
