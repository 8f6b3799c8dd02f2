package world

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"dfs/test/sim/internal/cluster"
	"dfs/test/sim/internal/plan"
	"dfs/test/sim/internal/rules"
	"dfs/test/sim/internal/storage"
)

const (
	trash         plan.Feature = "trash"
	trashOffHere  plan.Feature = "trash-off-in-root"
	oldLevel      plan.Feature = "old-level"
	subtree       plan.Feature = "subtree"       // mount c shows only /s
	writeThrough  plan.Feature = "write-through" // mounts a and b have no journal, like gateways
	hard          plan.Feature = "hard"
	courteous     plan.Feature = "courteous"
	noLog         plan.Feature = "no-log" // mounts have no redo log and no successor, like commands
	shortSessions plan.Feature = "short-sessions"
	rescue        plan.Feature = "rescue"
	smallCaches   plan.Feature = "small-caches"
	smallBlobs    plan.Feature = "small-blobs"
	littleMemory  plan.Feature = "little-memory"
	noInline      plan.Feature = "no-inline"
	tinyBlocks    plan.Feature = "tiny-blocks"
	largeBlocks   plan.Feature = "large-blocks"
	earlyFlush    plan.Feature = "early-flush"
	fastClock     plan.Feature = "fast-clock" // the wall clock runs fast, so work in the background is soon due
	uncached      plan.Feature = "uncached"   // contended files are written without a lease
	fewFiles      plan.Feature = "few-files"
	roaming       plan.Feature = "roaming"         // callers use all directories alike
	ownDirs       plan.Feature = "own-directories" // each mount mostly works alone
	slow          plan.Feature = "slow-messages"
	lateReplies   plan.Feature = "late-replies" // many later requests overtake a reply
	verySlow      plan.Feature = "very-slow-messages"
	lossy         plan.Feature = "lossy-network"
	stalls        plan.Feature = plan.Stalls
	signals       plan.Feature = "signals"
	leisurely     plan.Feature = "leisurely"   // pauses and messages take longer, so calls meet more timers
	eager         plan.Feature = "eager"       // steps tend to begin while the reply to a commit is in flight
	watchful      plan.Feature = "watchful"    // callers look at what they have changed
	flakyStore    plan.Feature = "flaky-store" // the store refuses single blobs
	closeSync     plan.Feature = "close-sync"
	stormy        plan.Feature = "stormy"        // faults are frequent
	unreachable   plan.Feature = "unreachable"   // requests over a cut link fail at once
	briefOpens    plan.Feature = "brief-opens"   // callers keep no file open for long
	longStalls    plan.Feature = "long-stalls"   // a stall may outlast timers and whole requests
	flakyLog      plan.Feature = "flaky-log"     // the log refuses single operations
	audited       plan.Feature = "audited"       // see mount.audit
	forgetful     plan.Feature = "forgetful"     // caches often lack extents, as they do for large files
	fileByFile    plan.Feature = "file-by-file"  // every few steps, a caller creates and writes a file
	kernelCache   plan.Feature = "kernel-cache"  // the kernel caches names and attributes
	inTurn        plan.Feature = "in-turn"       // the steps are those of package rules
	smallLimits   plan.Feature = "small-limits"  // of journals and batches; see seeded/limits.go
	briefTrash    plan.Feature = "brief-trash"   // files expire there after a minute
	locking       plan.Feature = "locking"       // most steps are about locks, on the files that callers have in common
	processLocks  plan.Feature = "process-locks" // see locks.go

	manyNodes plan.Feature = "many-nodes" // the product's storage nodes; the features below need it
	twoDisks  plan.Feature = "two-disks"
	zones     plan.Feature = "zones"
	coding    plan.Feature = "coding"
	scrubbing plan.Feature = "scrubbing"
	balancing plan.Feature = "balancing"
)

// chance is the share of the runs with a feature, in per cent.
type chance struct {
	plan.Feature
	share int
}

var features = []chance{
	{trash, 60}, {trashOffHere, 20}, {oldLevel, 10}, {subtree, 20}, {writeThrough, 25}, {hard, 20}, {courteous, 80},
	{shortSessions, 60}, {rescue, 90}, {smallCaches, 25}, {smallBlobs, 40}, {littleMemory, 20}, {noInline, 20},
	{tinyBlocks, 25}, {largeBlocks, 5}, {earlyFlush, 35}, {fastClock, 30}, {uncached, 40}, {fewFiles, 50}, {ownDirs, 30},
	{slow, 70}, {verySlow, 15}, {lossy, 25}, {stalls, 60}, {signals, 15}, {leisurely, 40}, {eager, 30},
	{watchful, 40}, {flakyStore, 15}, {lateReplies, 45}, {roaming, 40}, {closeSync, 10},
	{stormy, 25}, {unreachable, 50}, {briefOpens, 25}, {longStalls, 40}, {flakyLog, 20}, {audited, 80},
	{forgetful, 25}, {fileByFile, 35}, {manyNodes, 20}, {kernelCache, 50}, {smallLimits, 30}, {briefTrash, 20},
	{locking, 12}, {processLocks, 40}, {noLog, 25},
}

// Each seed that is a multiple of turnsEvery has the feature inTurn, and only these others.
const turnsEvery = 5

var turnFeatures = []chance{
	{inTurn, 100}, {trash, 60}, {writeThrough, 25}, {slow, 40}, {lateReplies, 20}, {stalls, 30}, {noInline, 40},
	{smallLimits, 40},
}

// nodeFeatures are drawn in addition for runs with manyNodes, which need blobs, and some of several chunks.
var nodeFeatures = []chance{
	{twoDisks, 60}, {zones, 30}, {coding, 30}, {scrubbing, 20}, {balancing, 40}, {noInline, 80}, {largeBlocks, 25},
	{fileByFile, 50},
}

// kind is a kind of step. weight says how frequent it is in the runs that have it. With 0, only a feature
// brings it.
type kind struct {
	name   string
	weight int
	run    func(*caller)
}

// families groups the calls by their subject. A run uses each family with a chance of one half.
// Without the feature fileByFile, it always uses the basic calls on files.
var families = [][]kind{
	{ // files
		{"create", 30, (*caller).create}, {"tmpfile", 10, (*caller).tmpfile}, {"open", 30, (*caller).open},
		{"close", 30, (*caller).close}, {"write", 60, (*caller).write}, {"read", 40, (*caller).read},
		{"fsync", 30, (*caller).fsync}, {"stat", 30, (*caller).stat}, {"sync", 10, (*caller).sync},
	},
	{ // ranges
		{"truncate", 20, (*caller).truncate}, {"fallocate", 20, (*caller).fallocate}, {"copy", 20, (*caller).copy},
		{"seek", 5, (*caller).seek}, {"store", 5, (*caller).store}, {"compact", 5, (*caller).compact},
	},
	{ // attributes
		{"setattr", 30, (*caller).setattr}, {"setxattr", 20, (*caller).setxattr}, {"getxattr", 20, (*caller).getxattr},
		{"setfacl", 10, (*caller).setfacl}, {"chattr", 5, (*caller).chattr}, {"capability", 10, (*caller).capability},
	},
	{ // names
		{"lookup", 30, (*caller).lookup}, {"list", 20, (*caller).list}, {"fsync-dir", 10, (*caller).fsyncDir},
		{"mkdir", 15, (*caller).mkdir}, {"mknod", 5, (*caller).mknod}, {"link", 20, (*caller).hardLink},
		{"unlink", 20, (*caller).unlink}, {"rmdir", 10, (*caller).rmdir}, {"rename", 30, (*caller).rename},
		{"whiteout", 10, (*caller).whiteout}, {"find-name", 3, (*caller).findName}, {"linger", 2, (*caller).linger},
		{"checked-change", 25, (*caller).checkedChange},
	},
	{ // gateways
		{"read-version", 5, (*caller).readVersion}, {"replace", 5, (*caller).replace},
		{"replace-from", 3, (*caller).replaceFrom}, {"rename-with", 5, (*caller).renameWith},
		{"move-range", 5, (*caller).moveRange}, {"list-attrs", 5, (*caller).listAttrs},
	},
	{ // the rest
		{"lock", 20, (*caller).lock}, {"statfs", 3, (*caller).statfs}, {"remove-tree", 5, (*caller).removeTree},
		{"snapshot", 3, (*caller).snapshot}, {"read-snapshot", 5, (*caller).readSnapshot},
		{"clone-tree", 2, (*caller).cloneTree}, {"doze", 0, (*caller).doze},
	},
}

var calls = slices.Concat(slices.Concat(families...), scenes)

// faults run in the background, while their caller goes on.
var faults = slices.Concat(commonFaults, storeFaults, nodeFaults)

var commonFaults = []kind{
	{"failover", 3, (*caller).failover}, {"absence", 3, (*caller).absence}, {"crash", 3, (*caller).crash},
	{"upgrade", 3, (*caller).upgrade}, {"quota", 3, (*caller).quota}, {"policy", 2, (*caller).policy},
	{"raise-level", 1, (*caller).raiseLevel}, {"chain", 1, (*caller).chain}, {"end-session", 1, (*caller).endSession},
	{"election-in-absence", 1, (*caller).electionInAbsence},
}

// storeFaults are the storage faults of runs without manyNodes, which have a single store.
var storeFaults = []kind{
	{"store-down", 2, (*caller).storeDown}, {"store-full", 3, (*caller).storeFull},
	{"store-tight", 1, (*caller).storeTight}, {"store-low", 1, (*caller).storeLow},
	{"disk-replaced", 3, (*caller).diskReplaced},
}

func find(kinds []kind, name string) *kind {
	if i := slices.IndexFunc(kinds, func(k kind) bool { return k.name == name }); i >= 0 {
		return &kinds[i]
	}
	return nil
}

// Validate returns an error if a plan has an unknown feature or step.
func Validate(p *plan.Plan) error {
	if plan.FindWorkout(p.Workout).Name != p.Workout {
		return fmt.Errorf("there is no workout %q; test/sim/internal/plan/workouts.go lists them", p.Workout)
	}
	if p.Workout != "" {
		return nil
	}
	if p.Has(noLog) && p.Has(courteous) {
		return fmt.Errorf("a mount with the feature %q has a redo log; remove %q", courteous, noLog)
	}
	known := Expected()
	for _, f := range p.Features {
		if f != plan.Timed && !slices.Contains(known, "feature "+string(f)) {
			return fmt.Errorf("there is no feature %q; test/sim/internal/world/draw.go lists them", f)
		}
	}
	for _, s := range p.Steps {
		if p.Has(inTurn) && !rules.IsKind(s.Kind) {
			return fmt.Errorf("there is no step %q; test/sim/internal/rules/rules.go lists them", s.Kind)
		}
		if !p.Has(inTurn) && find(calls, s.Kind) == nil && find(faults, s.Kind) == nil {
			return fmt.Errorf("there is no step %q; test/sim/internal/world/draw.go lists them", s.Kind)
		}
	}
	return nil
}

// Expected lists what a long run must reach.
func Expected() []string {
	list := []string{cluster.InDoubt, cluster.Dropped, cluster.Repeated, cluster.Collected, expiry, away, lossReported,
		cluster.Denied, suspendedSession, resumedWork, resumedBeside, movedLocks, rescued, auditedRecord, auditedPin, oneMoment, chained}
	list = append(list, storage.Expected...)
	list = append(list, cachedName, cachedMissing, cachedAttr, severalLocks, expiredInTrash, purgedForSpace, checkedLease,
		checkedOrphan, checkedSharedBlob, checkedSmallSync, strandedRead, deliveredAfterCrash, deliveredLate, conflictReported)
	list = append(list, rules.Expected()...)
	for _, f := range slices.Concat(features, nodeFeatures, turnFeatures) {
		list = append(list, "feature "+string(f.Feature))
	}
	for _, k := range calls {
		list = append(list, "call "+k.name)
	}
	for _, k := range faults {
		list = append(list, "fault "+k.name)
	}
	for _, r := range routes {
		list = append(list, r)
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// rareMeetings says how many of a thousand runs must reach each, at least. That is a quarter of the
// usual number or less, so that chance alone does not fail a search.
var rareMeetings = map[string]int{
	chained: 60, suspendedSession: 50, expiry: 50, lossReported: 100, oneMoment: 35, resumedWork: 8, rescued: 15,
	cluster.InDoubt: 10, "route direct write": 15, "route dropped operations": 15, "route in-doubt transaction": 40,
}

// RunsMin returns how many of some runs must reach an entry of Expected.
func RunsMin(what string, runs int) int { return max(1, rareMeetings[what]*runs/1000) }

// Draw returns the plan of a seed. It first draws which features, calls and faults exist at all, and
// how frequent they are. A run with few kinds of steps reaches states that a run with all of them
// hardly does (Groce and others, "Swarm Testing", 2012).
func Draw(seed uint64) *plan.Plan {
	if seed >= plan.WorkoutSeeds {
		return plan.DrawWorkout(seed)
	}
	d, p := rand.New(rand.NewPCG(seed, 0)), &plan.Plan{Seed: seed}
	if seed%turnsEvery == 0 {
		drawFeatures(d, p, turnFeatures)
		p.Steps = rules.Draw(d)
		return p
	}
	drawFeatures(d, p, features)
	faults := slices.Concat(commonFaults, storeFaults)
	if p.Has(manyNodes) {
		drawFeatures(d, p, nodeFeatures)
		p.Features = slices.DeleteFunc(p.Features, func(f plan.Feature) bool {
			return f == oldLevel || f == briefTrash || f == locking // the first has no void votes; the others would only cost time
		})
		faults = commonFaults
	}
	if p.Has(noLog) {
		p.Features = slices.DeleteFunc(p.Features, func(f plan.Feature) bool { return f == courteous })
	}
	if p.Has(locking) {
		p.Features = slices.DeleteFunc(p.Features, func(f plan.Feature) bool { return f == ownDirs || f == briefOpens || f == fileByFile })
	}
	var urn []string
	for len(urn) < 100 {
		urn = nil
		for i, family := range families {
			if i == 0 && !p.Has(fileByFile) || d.IntN(2) == 0 {
				urn = append(urn, drawKinds(d, family, 30+d.IntN(70))...)
			}
		}
	}
	urn = append(urn, drawKinds(d, faults, 20*d.IntN(4))...)
	if p.Has(manyNodes) {
		urn = append(urn, drawKinds(d, nodeFaults, 30+d.IntN(60))...)
	}
	if p.Has(stormy) {
		urn = append(urn, slices.Repeat(drawKinds(d, faults, 30), 3)...)
	}
	if p.Has(briefTrash) {
		urn = append(urn, slices.Repeat([]string{"unlink", "rename"}, len(urn)/20)...)
		urn = append(urn, "doze", "snapshot")
	}
	if p.Has(locking) {
		urn = append(urn, slices.Repeat([]string{"lock"}, 2*len(urn))...)
		urn = append(urn, slices.Repeat([]string{"failover", "upgrade", "absence", "election-in-absence"}, d.IntN(1+len(urn)/100))...)
	}
	callers, hurry, rests := []int{1, 2, 2, 2, 3, 4, 5, plan.Callers}[d.IntN(8)], d.Float64(), 0.03*float64(d.IntN(3))
	if p.Has(locking) {
		callers = max(callers, 3)
	}
	firstCaller, pauseMax := 2*d.IntN(plan.Mounts), 30*time.Millisecond
	if p.Has(leisurely) {
		pauseMax = 500 * time.Millisecond
	}
	newFile := []string{"create", "write", "fsync", "close"}
	newFile = slices.DeleteFunc(newFile, func(k string) bool { return (k == "fsync" || k == "close") && d.IntN(2) == 0 })
	var next [plan.Callers][]string
	for range 100 + d.IntN(500) {
		s := plan.Step{Caller: (firstCaller + d.IntN(callers)) % plan.Callers, Kind: urn[d.IntN(len(urn))]}
		if queue := &next[s.Caller]; len(*queue) > 0 {
			s.Kind, *queue = (*queue)[0], (*queue)[1:]
		} else if p.Has(fileByFile) && d.IntN(4) == 0 {
			*queue = newFile
		}
		switch x := d.Float64(); {
		case x < rests:
			s.Pause = cluster.Between(d, 100*time.Millisecond, 8*time.Second).Round(time.Millisecond)
		case x > hurry:
			s.Pause = cluster.Between(d, 20*time.Microsecond, pauseMax).Round(10 * time.Microsecond)
		}
		for i := range s.Args {
			s.Args[i] = d.IntN(argsMax)
		}
		p.Steps = append(p.Steps, s)
	}
	if p.Has(uncached) && !p.Has(ownDirs) && !p.Has(leisurely) {
		p.Steps = append(drawContest(d, firstCaller), p.Steps...)
	}
	p.Steps = append(p.Steps, drawScenes(p)...)
	return p
}

// drawContest returns steps in which two mounts write one file in turn, until they write without a
// lease. Few random steps get that far.
func drawContest(d *rand.Rand, first int) []plan.Step {
	steps := []plan.Step{{Caller: first, Kind: "create"},
		{Caller: (first + 2) % plan.Callers, Pause: 10 * time.Millisecond, Kind: "create"}}
	for i := range 60 {
		steps = append(steps, plan.Step{Caller: steps[i%2].Caller, Pause: 20 * time.Millisecond, Kind: "write",
			Args: plan.Args{0, d.IntN(argsMax), d.IntN(argsMax)}})
	}
	return steps
}

func drawFeatures(d *rand.Rand, p *plan.Plan, chances []chance) {
	for _, f := range chances {
		if d.IntN(100) < f.share && !p.Has(f.Feature) {
			p.Features = append(p.Features, f.Feature)
		}
	}
}

// argsMax has many divisors, so that remainders are evenly distributed.
const argsMax = 60

// drawKinds returns the names of about share per cent of the kinds, each as often as its drawn weight.
func drawKinds(d *rand.Rand, kinds []kind, share int) (urn []string) {
	for _, k := range kinds {
		if d.IntN(100) < share && k.weight > 0 {
			urn = append(urn, slices.Repeat([]string{k.name}, 1+d.IntN(2*k.weight))...)
		}
	}
	return urn
}
