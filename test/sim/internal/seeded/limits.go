package seeded

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"

	"dfs/fs"
	"dfs/test/internal/overlay"
)

// limit is a constant of the product that no run is large enough to reach.
type limit struct {
	file, before, name string // the use of the constant is the text before, followed by its name
	most               int    // of the smaller values; 0: package rules and the workouts set them
}

var limits = []limit{
	{"fs/vfs/journal/journal.go", ">= ", "OpsMax", 4},
	{"fs/vfs/writeback/journal.go", "oldest(", "fs.JournalMax", 3},
	{"fs/vfs/writeback/pack.go", "< ", "flushPartsMax", 2},
	{"fs/vfs/writeback/flush.go", ">= ", "inFlightMax", 2},
	{"fs/vfs/writeback/groupsync.go", "< ", "busyCalls", 1},
	{"fs/vfs/writeback/groupsync.go", ">= ", "crowdCalls", 2},
	{"fs/vfs/repack.go", "< ", "remapInlineBytes", 4},
	{"fs/vfs/writeback/batches.go", ">= ", "ownBatchOps", 2},
	{"fs/vfs/writeback/batches.go", "return ", "ownBatchOps", 4},
	{"raftmeta/leader/internal/turns/turns.go", "return ", "batchOps", 4},
	{"raftmeta/leader/internal/turns/turns.go", "> ", "smallOps", 2},
	{"fs/vfs/cache/keepalives.go", ", ", "releasesMax", 2},
	{"raftmeta/leader/internal/outbox/outbox.go", ", ", "revocationsMax", 2},
	{"blob/replica/internal/reconcile/reconcile.go", ", ", "listPage", 16},
	{"blob/replica/internal/reconcile/reconcile.go", "< ", "listPage", 16},
	{"blob/replica/internal/reconcile/inspect.go", " ", "listPage", 16},
	{"blob/catalog/local.go", ", ", "pageChunk", 16},
	{"blob/catalog/local.go", "< ", "pageChunk", 16},
	{"blob/catalog/local.go", "< ", "pageBlobs", 4},
	{"blob/disks/move.go", ", ", "movePage", 4},
	{"blob/disks/move.go", "< ", "movePage", 4},
	{"blob/replica/internal/repair/collect.go", ", ", "garbagePage", 0},
	{"blob/replica/internal/repair/collect.go", "< ", "garbagePage", 0},
	{"blob/replica/internal/repair/encode.go", ", ", "encodePage", 0},
	{"blob/replica/internal/repair/encode.go", "< ", "encodePage", 0},
	{"blob/replica/internal/repair/dissolve.go", " ", "encodePage", 0},
	{"raftmeta/leader/policies.go", ", ", "policyScanStep", 0},
	{"fs/vfs/writeback/build.go", "> ", "spanMin", 0},
	{"fs/vfs/writeback/build.go", "max(", "spanMin", 0},
	{"fs/vfs/writeback/direct.go", "> ", "spanMin", 0},
	{"fs/vfs/clone.go", "< ", "cloneMin", 0},
	{"raftmeta/state/internal/posix/namespace.go", "ExtentsLeft: ", "fs.TxExtentsMax", 0},
	{"raftmeta/state/internal/posix/namespace.go", "= ", "fs.TxExtentsMax", 0},
	{"raftmeta/state/view.go", "n == ", "fs.LayoutMax", 0},
	{"fs/vfs/dir.go", "false, ", "listMin", 0},
	{"raftmeta/state/internal/posix/extents.go", "budget{", "fs.ExtentsMax", 0},
	{"raftmeta/state/internal/posix/tail.go", "min(", "tailStepExtents", 0},
	{"fs/vfs/journal/journal.go", ">= ", "bytesMax", 300},
	{"fs/vfs/writeback/groupsync.go", "> ", "groupedBytesMax", 16 << 10},
	{"fs/vfs/atime/reads.go", "== ", "sendMax", 2},
	{"fs/vfs/cache/keepalives.go", ">= ", "releasedMax", 4},
	{"fs/vfs/cache/lookahead.go", "Limit: ", "lookAheadMax", 3},
	{"fs/vfs/client/prepare.go", "SetLimit(", "repinsMax", 2},
	{"fs/vfs/session/pins.go", "< ", "unpinsMax", 4},
	{"raftmeta/state/internal/machine/policies.go", "<= ", "movedExtentsMax", 2},
	{"raftmeta/state/internal/machine/policies.go", "> ", "movedExtentsMax", 2},
	{"raftmeta/state/policy_scan.go", ", ", "blobPoliciesMax", 16},
	{"raftmeta/state/policy_trees.go", "== ", "blobPoliciesMax", 16},
	{"blob/replica/internal/reconcile/compress.go", ", ", "compressPage", 4},
	{"blob/replica/internal/repair/age.go", ", ", "agePage", 16},
	{"blob/replica/internal/repair/age.go", "< ", "agePage", 16},
	{"blob/replica/internal/repair/pass.go", ", ", "passPage", 16},
	{"blob/replica/internal/repair/pass.go", "< ", "passPage", 16},
	{"blob/replica/internal/repair/survey.go", "== ", "passPage", 16},
}

// InlineBytes names the one value of all inlineLimits. The product relies on their order: a transaction
// has room for each small file, for each small fsync, and for the data of the journal.
const InlineBytes = "inlineBytes"

var inlineLimits = []limit{
	{"fs/vfs/writeback/build.go", "int64(", "InlineBytesMax", 0},
	{"fs/vfs/writeback/pack.go", "= ", "InlineBytesMax", 0},
	{"fs/vfs/writeback/pack.go", ", ", "journalDataMax", 0},
	{"fs/vfs/writeback/writer.go", "return ", "inlineSyncBytes", 0},
}

// limitTypes has the type of the limits that are not used as an int, by the name of the limit or its file.
var limitTypes = map[string]string{"fs/vfs/writeback/build.go": "uint64", "fs/vfs/clone.go": "uint64",
	"InlineBytesMax": "int64", "journalDataMax": "int64", "inlineSyncBytes": "int64", "groupedBytesMax": "int64"}

// OpenLimits makes the product ask package knob for the limits.
func OpenLimits(files overlay.Files) (err error) {
	for _, l := range limits {
		err = errors.Join(err, l.open(files, l.name))
	}
	for _, l := range inlineLimits {
		err = errors.Join(err, l.open(files, InlineBytes))
	}
	return err
}

func (l limit) open(files overlay.Files, knobName string) error {
	return files.Edit(l.file, func(text string) (string, error) {
		use := regexp.MustCompile(regexp.QuoteMeta(l.before+l.name) + `\b`)
		if !use.MatchString(text) {
			return "", fmt.Errorf("%q is gone; adapt test/sim/internal/seeded/limits.go", l.before+l.name)
		}
		asked := fmt.Sprintf("%s(knob.Limit(%q, %s))", cmp.Or(limitTypes[l.name], limitTypes[l.file]), knobName, l.name)
		return use.ReplaceAllLiteralString(text, l.before+asked), nil
	})
}

// DrawLimits returns smaller values for two thirds of the limits.
func DrawLimits(d *rand.Rand) map[string]int {
	smaller := map[string]int{}
	for _, l := range limits {
		if l.most > 0 && d.IntN(3) > 0 {
			smaller[l.name] = 1 + d.IntN(l.most)
		}
	}
	if d.IntN(3) > 0 {
		smaller[InlineBytes] = fs.InlineMax + d.IntN(2*fs.InlineMax)
	}
	return smaller
}
