package main

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
)

// pastFault is a fault that a commit has mended. The simulation must find it within a minute, by a
// search and without its stored plans.
type pastFault struct {
	mendedBy string // the commit, or the feature level
	what     string
	edits    []edit
}

var pastFaults = []pastFault{
	{"level 15", "a vote counts although its disk was replaced", []edit{
		{"raftmeta/state/internal/machine/votes.go", "stagedAfter < n.VoidedAt", "false"},
	}},
	{"b1afbe9d", "disks that stall count as full", []edit{
		{"blob/disks/disk.go", `does not reply: %w", m.path, fs.ErrUnavailable`, `does not reply: %w", m.path, fs.ErrNoSpace`},
	}},
	{"8a6ef769", "a copy is dropped although only the start of the others was read", []edit{
		{"blob/verify.go", "info, 0, info.Length)\n\tif err != nil {\n\t\treturn Backoff{}, err\n\t}\n\t_, err = r.Verify(info, 0, info.Length)",
			"info, 0, 1)\nif err != nil {\nreturn Backoff{}, err\n}"},
	}},
	{"level 15", "an unlisted copy is dropped although its blob lacks copies", []edit{
		{"blob/catalog/action.go", "!listed && r.UnderReplicated", "false"},
	}},
	{"level 15", "mounts buffer changes between their flush and the snapshot", []edit{
		{"raftmeta/leases/read.go", "s.drains+m.pauses == 0", "s.drains == 0"},
	}},
	{"c2028156", "a rename is committed although the file's data was refused", []edit{
		{"fs/vfs/writeback/commit.go", "fl.failPart(p, err)\n\tc.dropNamesOfLostData(fl)", "fl.failPart(p, err)"},
	}},
	{"c2028156", "operations are committed although they rely on a dropped one", []edit{
		{"fs/vfs/journal/drop.go",
			"linked[b.losers[op]] || containsAny(created, e.Changes) || containsAny(names, e.Names)", "containsAny(created, e.Changes)"},
	}},
	{"c072ab33", "a file that has lost data is renamed without an error", []edit{
		{"fs/vfs/writeback/naming.go", "lost := w.losses.ForRename(ino); lost != nil", "lost := error(nil); lost != nil"},
	}},
	{"510fd4f6", "the cache follows transactions in the order of their replies", []edit{
		{"fs/vfs/cache/commit.go", "ok && a.Version != old.Version+1", "ok && old.Ino == 0"},
	}},
	{"f52caa99", "a reply of the leader undoes the journal's changes", []edit{
		{"fs/vfs/cache/decision.go", "if len(t.deciding.on) == 0 {", "if a, _ := t.records.Attr(ino); !a.IsDir() {"},
		{"fs/vfs/writeback/inode.go", "n.w.cache.Cached(n.ino); ok {\n\t\tn.setAttr(cached)",
			"n.w.cache.Cached(n.ino); ok && cached.Version >= a.Version {\n\t\tn.keepIfNewest(cached)"},
	}},
	{"fb89dcaa", "a late reply leaves wrong names in the cache", []edit{
		{"fs/vfs/cache/commit.go", "if !c.isStateBefore(op, r) {", "if false {"},
		{"fs/vfs/cache/commit.go", "if why != fs.CodeExist &&", "if true || why != fs.CodeExist &&"},
		{"fs/vfs/cache/reply.go", "call.Uncommitted = ino", ""},
		{"fs/vfs/client/transact.go", "c.invalidateCommitted(tx.Ops, result)", "c.cache.InvalidateChanged(tx.Ops)"},
		{"fs/vfs/client/transact.go", "c.invalidateCommitted(tx.ops, result)", ""},
	}},
	{"e528b812", "the journal changes a file without a name", []edit{
		{"fs/vfs/cache/apply.go", "slices.ContainsFunc(inos, c.isUnnamed)", "false"},
	}},
	{"15a6a60d", "the next session begins before the unsynced files are saved", []edit{
		{"fs/vfs/client/session.go", "c.turnover.Lock()\n\t\ts := c.Session()\n\t\tc.turnover.Unlock()",
			"if c.turnover.TryLock() {\nc.turnover.Unlock()\n} else {\nc.hooks.AwaitLosses = nil\n}\ns := c.Session()"},
		{"fs/vfs/writeback/unsynced.go", "if !c.hasData() {", "if n.gone {\nu.HasGaps = false\nreturn u\n}\nif !c.hasData() {"},
	}},
	{"79cbe10a", "an extent stays in the cache when its layout is forgotten", []edit{
		{"raftmeta/state/partial_apply.go", "p.files[i.Ino] = &fileMap{}", ""},
	}},
	{"48a34536", "a job is not told of what a crash has lost", []edit{
		{"fs/vfs/internal/losses/jobs.go", "if old.Unsynced.Load() {", "if false {"},
	}},
	{"f1515799", "a suspended session resumes although its files have changed", []edit{
		{"raftmeta/state/view_suspension.go", "now.Version == max(", "now.Version >= max("},
	}},
	{"48a34536", "close does not wait with close_sync", []edit{
		{"fs/vfs/write.go", "case h.f.cfg.CloseSync, ", "case "},
	}},
}

var foundBySearch = regexp.MustCompile(`SEED=(\d+): ([^:]*)(?s:.*)searched for (\S+)`)

// search runs the simulation for up to a minute with a planted fault.
// A failure counts only if its seed passes without the fault.
func search(overlay string) (caught bool, details string, err error) {
	simulate := func(args ...string) ([]byte, error) {
		common := []string{"run", "./test/sim", "-shrink", "0", "-out", filepath.Dir(overlay)}
		return exec.Command("go", append(common, args...)...).CombinedOutput()
	}
	out, err := simulate("-overlay", overlay, "-from", "1", "-time", "1m")
	if err == nil {
		return false, "1m", nil
	}
	found := foundBySearch.FindStringSubmatch(string(out))
	if found == nil {
		return false, "", fmt.Errorf("the simulation did not run: %w\n%s", err, out)
	}
	seed, check, took := found[1], found[2], found[3]
	if out, err := simulate("-seed", seed); err != nil {
		return false, "", fmt.Errorf("seed %s also fails without the fault; mend that first: %w\n%s", seed, err, out)
	}
	return true, fmt.Sprintf("%s, seed %s, check %s", took, seed, check), nil
}
