package arch

import (
	"fmt"
	"slices"
	"strings"
)

// failpoints are the names with which the code calls fs.Faults.At.
var failpoints = []string{
	"apply.after", "apply.before", "attach.told", "batch.before", "batch.synced", "chain.accept", "chain.forward",
	"chain.receive", "chain.store", "chain.vote", "flush.prepare.after", "flush.prepare.before",
	"freetail.propose", "indexreplicas.propose", "repair.send", "rewrite.read",
	"forgethistory.propose", "forgetreplicas.propose", "found.after", "found.before", "get.before", "get.found",
	"identity.drawn", "kernel.old", "lease.ask", "lease.begin", "lease.begun", "lease.granted", "lock.done",
	"log.copied", "log.read", "log.removed", "log.replace", "log.store", "log.write", "merge.before", "pin.registered",
	"policyscan.propose", "probe.write", "promise.rename", "promise.synced", "promise.write", "propose.after",
	"propose.before", "prune.propose", "quotascan.propose", "reap.propose", "remove.count", "remove.server.before",
	"replace.removed", "replica.get.before", "replica.stage.after", "replica.stage.before", "replica.stage.vote",
	"restart.prepare", "restore.filled", "restore.pair", "schedule.hurry", "snapshot.persist", "stage.before",
	"state.catchup", "state.drop", "state.read", "takeover.left", "takeover.mount.after", "takeover.mount.before",
	"takeover.prepared", "takeover.start", "term.prepare", "trash.start",
	"deliver.decide.before", "deliver.decide.after",
	// raftmeta/memleader
	"abort", "allocinos", "attach", "beat", "closesession", "commit", "commit.answer", "getattr", "getxattr",
	"layout", "listxattr", "lock", "lock.answer", "lookup", "opensession", "pin", "readdir", "readlink", "room",
	"statfs",
}

// failpointPairs are steps with two failpoints, whose names end in ".before" and ".after".
var failpointPairs = []string{
	"flush.decide", "op.decide", "stage.decide", "move.read", "move.stage", "move.commit", "move.drop",
	"keeper.settle.commit", "keeper.settle.drop", "keeper.collect.delete", "keeper.collect.forget",
	"keeper.repair.read", "keeper.repair.stage", "keeper.repair.propose", "keeper.heal.read", "keeper.heal.stage",
	"keeper.heal.disown", "keeper.encode.read", "keeper.encode.propose", "keeper.compress", "keeper.task.send",
	// blob/memstore
	"stage", "commit", "drop", "delete", "compress",
}

// CheckFailpoint returns an error if no failpoint has this name. Helpers that take such a name from
// a test call it, because a test with a wrong name would inject nothing, and pass.
func CheckFailpoint(name string) error {
	inPair := func(step string) bool { return name == step+".before" || name == step+".after" }
	if slices.Contains(failpoints, name) || slices.ContainsFunc(failpointPairs, inPair) ||
		strings.HasPrefix(name, "dial:") { // an address follows
		return nil
	}
	return fmt.Errorf("there is no failpoint %q; if it is new, add it to test/arch/failpoints.go", name)
}

// CheckFailpointsIn is CheckFailpoint for the rules of DFS_FAILPOINTS in an environment.
func CheckFailpointsIn(env []string) error {
	for _, variable := range env {
		rules, ok := strings.CutPrefix(variable, "DFS_FAILPOINTS=")
		if !ok || rules == "" {
			continue
		}
		for rule := range strings.SplitSeq(rules, ",") {
			name, _, _ := strings.Cut(strings.TrimSpace(rule), "=")
			if err := CheckFailpoint(name); err != nil {
				return err
			}
		}
	}
	return nil
}
