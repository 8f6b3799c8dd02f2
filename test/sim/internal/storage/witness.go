package storage

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/test/must"
	"dfs/test/sim/internal/cluster"
	"dfs/test/sim/internal/workout"
)

// twoReplicas is the policy of the root directory in a cluster with a witness.
var twoReplicas = fs.Policy{Replicas: 2}

// absenceMax is how long three small files may take while one node is away.
const absenceMax = time.Minute

// witnessed is an upkeep of two servers and a witness. Its mount also writes during faults.
type witnessed struct {
	*upkeep
	running sync.WaitGroup // the faults
}

// WitnessWorkout checks that any one of the three nodes may be away, and that the witness gives all data back.
func WitnessWorkout(r *workout.Run) {
	w := &witnessed{upkeep: &upkeep{Run: r}}
	w.nodes = New(r.Ctx, Config{Count: 2, HasWitness: true, Disks: 1 + r.IntN(2), Zones: 1, Dir: r.Dir, Failf: r.Failf})
	w.form()
	w.nodes.commit(&command.SetPolicy{Policy: twoReplicas})
	w.write()
	r.Add("absence", 3, w.writeDuringAbsence)
	r.Add("rot", 2, func() { w.fault(0).Run(Fault.Rot) })
	r.MayAdd("shorten", 2, w.shorten)
	r.MayAdd("read", 1, w.read)
	r.MayAdd("abandon", 1, w.abandon)
	r.MayAdd("election", 1, w.nodes.Failover)
	r.MayAdd("role", 1, func() { w.during(Fault.serveForAWhile) })
	for range 1 + r.IntN(3) {
		i := r.IntN(len(workoutFaults))
		r.Add(fmt.Sprint("fault ", i), 2, func() { w.during(workoutFaults[i]) })
	}
	r.Repeat(w.checkRoles, func() { r.Pause(12 * time.Second) })
	if w.running.Wait(); r.OneIn(2) {
		w.fillWitness()
	}
	w.nodes.eventually(w.dataOnWitness)
	w.rest()
}

// during starts a fault, and may write while it lasts.
func (w *witnessed) during(fault func(Fault)) {
	w.nodes.AwaitUpkeep(time.Second)
	f := w.fault(cluster.Between(w.Rand, time.Second, 12*time.Second))
	w.running.Go(func() { f.Run(fault) })
	if w.Pause(4 * time.Second); w.OneIn(2) {
		w.write()
	}
}

// writeDuringAbsence keeps a node away until the mount has synced new files.
func (w *witnessed) writeDuringAbsence() {
	w.running.Wait()
	n := workout.Pick(w.Run, w.nodes.members...)
	w.Notef("node %s is away", n.id)
	n.stop()
	late := time.AfterFunc(absenceMax, func() { w.Failf("available: files cannot be synced while only node %s is away", n.id) })
	w.Pause(2 * replaceAfter)
	w.write()
	late.Stop()
	n.start()
}

// serveForAWhile makes the witness a server, as a start without its option does, and then a witness again.
func (f Fault) serveForAWhile() {
	f.victim = f.members[slices.IndexFunc(f.members, func(n *node) bool { return n.heard.Witness })]
	f.withNode(func(n *node) {
		f.commit(&command.PutNode{Node: fs.NodeInfo{ID: n.id, Addr: n.heard.Addr, Zone: n.heard.Zone}})
		time.Sleep(f.Lasts)
		f.commit(&command.PutNode{Node: n.heard})
	})
}

// checkRoles fails the run if an operator has ended the drain of a witness.
func (w *witnessed) checkRoles() {
	for _, n := range must.Get(w.nodes.View().Nodes()) {
		if n.Witness && !n.Draining {
			w.Failf("witness: node %s is not draining", n.ID)
		}
	}
}

func (w *witnessed) dataOnWitness() error {
	for _, r := range neededBlobs(w.nodes.View()) {
		if slices.ContainsFunc(w.nodes.holders(&r.BlobInfo), func(n *node) bool { return n.heard.Witness }) {
			return fmt.Errorf("witness: blob %v is still on %v", r.ID, r.Replicas)
		}
	}
	return nil
}
