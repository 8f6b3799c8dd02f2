package mounts

import (
	"fmt"
	"time"

	"dfs/fs"
	"dfs/test/sim/internal/cluster"
	"dfs/test/sim/internal/workout"
)

// This file has the faults that hit the worker of the workout "accepted" in the middle of
// something.

// trap is a fault that waits for a failpoint, or for a time.
type trap struct {
	failpoint string // "": after counts from when the trap is the first one
	skips     int    // how often the failpoint is passed before
	after     time.Duration
	spring    func() error // returns the error of the failpoint
	timer     *time.Timer
}

var (
	flushFailpoints = []string{"flush.prepare.before", "flush.prepare.after", "flush.decide.before", "flush.decide.after",
		"op.decide.before", "op.decide.after"}
	deliveryFailpoints = []string{"deliver.decide.before", "deliver.decide.after"}

	errNoReply = fmt.Errorf("the reply is lost: %w", fs.ErrUnavailable)
)

// trapsMax is less than the number of deaths after which a mount gives up on its work.
const trapsMax = 3

// setTraps plans a crash, and perhaps further faults during the delivery. The steps go on
// meanwhile.
func (a *accepted) setTraps() {
	a.disarm()
	first := a.drawTrap(flushFailpoints, a.crash)
	if a.OneIn(3) {
		first = trap{spring: a.crash}
	}
	a.arm(append([]trap{first}, a.drawDeliveryTraps(a.crash, a.crash, a.loseReply)...))
	if first.failpoint == "" && first.after == 0 {
		time.Sleep(time.Microsecond)
	}
}

func (a *accepted) drawTrap(failpoints []string, spring func() error) trap {
	if a.OneIn(3) {
		return trap{after: cluster.Between(a.Rand, 20*time.Microsecond, 50*time.Millisecond), spring: spring}
	}
	return trap{failpoint: workout.Pick(a.Run, failpoints...), skips: workout.Pick(a.Run, 0, 0, 1, a.IntN(6)), spring: spring}
}

func (a *accepted) drawDeliveryTraps(springs ...func() error) (traps []trap) {
	for range workout.Pick(a.Run, 0, 0, 1, trapsMax-1) {
		traps = append(traps, a.drawTrap(deliveryFailpoints, workout.Pick(a.Run, springs...)))
	}
	return traps
}

// arm replaces the traps. They spring one after the other.
func (a *accepted) arm(traps []trap) {
	if len(a.traps) > 0 && a.traps[0].timer != nil {
		a.traps[0].timer.Stop()
	}
	a.traps = traps
	if len(traps) > 0 && traps[0].failpoint == "" {
		t := &traps[0]
		t.timer = time.AfterFunc(t.after, func() {
			if len(a.traps) > 0 && t == &a.traps[0] {
				_ = a.springFirst() // no failpoint takes the error
			}
		})
	}
}

// disarm removes the traps, and returns when the worker has delivered its backlog.
func (a *accepted) disarm() {
	a.arm(nil)
	a.awaitDelivery()
}

func (a *accepted) awaitDelivery() {
	for !a.worker.awaitProcess().IsAttached() || time.Now().Before(a.worker.link.CutUntil) { // or it may not know of an end
		time.Sleep(10 * time.Millisecond)
	}
	a.call("statfs", func() error {
		_, err := a.worker.Statfs(a.worker.ctx, a.top)
		return err
	}, nil)
}

func (a *accepted) springFirst() error {
	spring := a.traps[0].spring
	a.arm(a.traps[1:])
	return spring()
}

// atFailpoint implements vfs.Config.Faults.
func (a *accepted) atFailpoint(name string) error {
	if len(a.traps) == 0 || a.traps[0].failpoint != name {
		return nil
	}
	a.traps[0].skips--
	if a.traps[0].skips >= 0 {
		return nil
	}
	a.Notef("at %s", name)
	return a.springFirst()
}

func (a *accepted) crash() error {
	if !a.worker.conn.Dead {
		a.Notef("FAULT crash")
		a.crashes++
		a.worker.kill()
		go a.worker.takeOver()
	}
	return errNoReply
}

func (a *accepted) loseReply() error { return errNoReply }

// endSession cuts the worker off until its session has ended. It loses the reply that is on its
// way.
func (a *accepted) endSession() error {
	a.Notef("FAULT end of the session")
	a.worker.link.CutUntil = time.Now().Add(2 * sessionTimeout)
	a.endings++
	a.ending.Go(a.worker.endSession)
	return errNoReply
}
