package outbox

import (
	"errors"
	"testing"

	"dfs/fs"
)

func nextTwo(t *testing.T, o *Outbox) (first, second fs.Event) {
	t.Helper()
	first, _, _ = o.take()
	second, ok, err := o.take()
	if _, more, _ := o.take(); !ok || more {
		t.Fatalf("a second event: %v, %v; a third one: %v", ok, err, more)
	}
	return first, second
}

func TestOutbox_SendsRevocationsBeforeAcknowledgements(t *testing.T) {
	o := New()
	o.Revoke([]fs.Revocation{{Ino: 1, Seq: 2}})
	o.Acknowledge(9)
	o.Acknowledge(8)
	if first, second := nextTwo(t, o); len(first.Revocations) != 1 || first.Ack != 0 || second.Ack != 9 {
		t.Errorf("first %+v, then %+v", first, second)
	}
	o.Extend()
	o.Acknowledge(10)
	if first, second := nextTwo(t, o); !first.Extended || first.Ack != 0 || second.Extended || second.Ack != 10 {
		t.Errorf("an extension: first %+v, then %+v", first, second)
	}
}

func TestOutbox_SplitsManyRevocations(t *testing.T) {
	o := New()
	o.Revoke(make([]fs.Revocation, revocationsMax+1))
	if first, second := nextTwo(t, o); len(first.Revocations) != revocationsMax || len(second.Revocations) != 1 {
		t.Errorf("%d revocations, then %d", len(first.Revocations), len(second.Revocations))
	}
}

func TestOutbox_EndsIfTheMountDoesNotRead(t *testing.T) {
	o := New()
	for ticket := range uint64(fs.LockWaitsMax + 2) {
		o.TellTicket(ticket)
	}
	o.End(fs.ErrClosed)
	if _, err := o.Next(); !errors.Is(err, fs.ErrUnavailable) {
		t.Errorf("got %v, want the first reason", err)
	}
}

func TestOutbox_DropsOnlyOptionalRevocationsWhenItIsFull(t *testing.T) {
	o := New()
	o.Revoke(make([]fs.Revocation, revocationsMax))
	o.Revoke([]fs.Revocation{{Ino: 1, Optional: true}, {Ino: 2}})
	if _, second := nextTwo(t, o); len(second.Revocations) != 1 || second.Revocations[0].Ino != 2 {
		t.Errorf("%+v", second.Revocations)
	}
}

func TestOutbox_TellsLostLocksBeforeAcknowledgements(t *testing.T) {
	o := New()
	o.TellLostLocks(5)
	o.Acknowledge(1)
	if first, second := nextTwo(t, o); len(first.LostLocks) != 1 || second.Ack != 1 {
		t.Errorf("first %+v, then %+v", first, second)
	}
}
