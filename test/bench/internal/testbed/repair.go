package testbed

import (
	"context"
	"errors"
	"time"
)

// repairer is a System that replaces lost copies. All methods concern the node that is killed or drained.
type repairer interface {
	leader(c *Cluster) (node int, err error)
	drain(c *Cluster, node int, on bool) error
	// copied returns a function that reports how many bytes were copied since, or 0 until all are.
	copied(c *Cluster, node int) (func() (uint64, error), error)
}

// Event is what happens to a node.
type Event int

// The events.
const (
	Death  Event = iota
	Drain        // its data is to be moved away
	Refill       // a drained node takes data again, like a new one
)

// Repair is the work of a cluster after an Event.
type Repair struct {
	c              *Cluster
	leader, victim int
	began          time.Time
	before         []uint64 // traffic of each node
	copied         func() (uint64, error)
}

const (
	trafficPoll = 50 * time.Millisecond
	busyBytes   = 256 << 10 // more than idle nodes send and receive in that time
)

// Disturb lets an event happen to the last node, which does not lead, and returns when the nodes have
// begun to copy. errors.ErrUnsupported: the system cannot show the event on one machine.
func (c *Cluster) Disturb(ctx context.Context, e Event) (r *Repair, err error) {
	system, ok := c.system.(repairer)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	r = &Repair{c: c, victim: c.shape.Nodes - 1}
	if r.leader, err = system.leader(c); err != nil {
		return nil, err
	}
	if r.copied, err = system.copied(c, r.victim); err != nil {
		return nil, err
	}
	if e == Death {
		c.node(r.victim).kill()
	} else if err := system.drain(c, r.victim, e == Drain); err != nil {
		return nil, err
	}
	for busy := false; !busy && err == nil; {
		r.began = time.Now()
		r.before, busy, err = r.watch(ctx)
	}
	return r, err
}

// node returns the process that stores the data of a node.
func (c *Cluster) node(i int) *process { return c.servers[len(c.servers)-c.shape.Nodes+i] }

// traffic returns what each node but the victim has sent and received, and the sum.
func (r *Repair) traffic() (each []uint64, sum uint64, err error) {
	for i := range r.victim {
		total, err := r.c.node(i).traffic()
		if err != nil {
			return nil, 0, err
		}
		each, sum = append(each, total.RxBytes+total.TxBytes), sum+total.RxBytes+total.TxBytes
	}
	return each, sum, nil
}

// watch returns the traffic so far, and whether the links are busy in the next moment.
func (r *Repair) watch(ctx context.Context) (each []uint64, busy bool, err error) {
	each, before, err := r.traffic()
	time.Sleep(trafficPoll)
	_, after, later := r.traffic()
	return each, after-before > busyBytes, errors.Join(err, later, ctx.Err())
}

// IsDone reports whether all copies are made.
func (r *Repair) IsDone() (bool, error) {
	bytes, err := r.copied()
	return bytes > 0, err
}

// Wait returns the rate of new copies, from the first to the last moment with traffic. It also returns
// the leader's traffic, divided by the mean of the nodes.
func (r *Repair) Wait(ctx context.Context) (bytesPerSecond, leaderShare float64, err error) {
	for last, asked := time.Now(), time.Now(); ; {
		each, busy, err := r.watch(ctx)
		bytes := uint64(0)
		if busy {
			last, asked = time.Now(), time.Now()
		} else if err == nil && time.Since(asked) > time.Second {
			bytes, err = r.copied()
			asked = time.Now()
		}
		if err != nil {
			return 0, 0, err
		}
		if bytes > 0 {
			mean := 0.0
			for i := range each {
				mean += float64(each[i]-r.before[i]) / float64(len(each))
			}
			return float64(bytes) / last.Sub(r.began).Seconds(), float64(each[r.leader]-r.before[r.leader]) / mean, nil
		}
	}
}

// WithFastLinks lifts the limits of the links while prepare runs.
func (c *Cluster) WithFastLinks(prepare func() error) error {
	if err := c.net.setRate(100 * c.shape.LinkMbit); err != nil {
		return err
	}
	return errors.Join(prepare(), c.net.setRate(c.shape.LinkMbit))
}
