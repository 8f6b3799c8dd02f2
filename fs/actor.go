package fs

import "sort"

// Actor is who has asked a mount or a gateway for a change. It is that client's word, and grants
// no right. The zero value is an unknown actor.
type Actor struct {
	Known   bool
	UID     uint32
	Account string // on a gateway; it may also name a certificate
	// Process tells the processes of one machine apart, so that the trash knows which names one of them
	// has removed. On a gateway it stands for one request that removes a tree. Only removals need it.
	// 0: unknown, as always below feature level 19.
	Process uint64
}

// ActorNameMax bounds each name in an Actor, an Operator and a Deleter, bytes.
const ActorNameMax = 128

// Actors says who has asked for the operations of a transaction. It is sorted by From.
type Actors []ActorRun

// ActorRun is the actor of the operations from an index on, up to the next run.
type ActorRun struct {
	From int
	Actor
}

// Add sets the actor of the operations from an index on, which is above all earlier ones.
func (a *Actors) Add(from int, by Actor) {
	if a.Of(from) != by {
		*a = append(*a, ActorRun{from, by})
	}
}

// Of returns the actor of an operation.
func (a Actors) Of(op int) Actor {
	if n := sort.Search(len(a), func(i int) bool { return a[i].From > op }); n > 0 {
		return a[n-1].Actor
	}
	return Actor{}
}

// WithoutProcesses returns the same actors with unknown processes.
func (a Actors) WithoutProcesses() (plain Actors) {
	for _, run := range a {
		run.Process = 0
		plain.Add(run.From, run.Actor)
	}
	return plain
}

// Under returns the actor as whom the cluster treats a user of a session with a Squash.
func (a Actor) Under(s Squash) Actor {
	if a.Known {
		a.UID, _ = s.Map(a.UID, 0)
	}
	return a
}
