package main

import "slices"

const simulation = "./test/sim"

func allBugs() []bug { return slices.Concat(bugs, simulated) }

// simulated are faults that dfs has had. The simulation must find each by a search, without its stored plans.
var simulated = []bug{
	{"sim: a rename is committed although the file's data was refused",
		"fs/vfs/writeback/commit.go", "j.failPart(p, err)\n\tc.dropNamesOfLostData(j)", "j.failPart(p, err)",
		simulation, "1m"},
	{"sim: operations are committed although they rely on a dropped one",
		"fs/vfs/journal/drop.go",
		"linked[b.losers[op]] || containsAny(created, e.Changes) || containsAny(names, e.Names)", "containsAny(created, e.Changes)",
		simulation, "1m"},
	{"sim: an offload undoes the truncation of a closed file",
		"fs/vfs/writeback/setattr.go", "n, unlimited := w.Use(s.Ino), ctx",
		"n, unlimited := w.useIfPresent(s.Ino), ctx\nif n == nil {\nreturn w.setattrInSteps(ctx, s)\n}",
		simulation, "1m"},
	{"sim: a file that has lost data is renamed without an error",
		"fs/vfs/writeback/naming.go", "lost := n.incompleteError(); lost != nil", "lost := error(nil); lost != nil",
		simulation, "1m"},
	{"sim: the cache follows transactions in the order of their replies",
		"fs/vfs/cache/commit.go", "case !ok || a.Version == old.Version+1:", "case !ok || old.Ino != 0:",
		simulation, "1m"},
	{"sim: an open file takes attributes that lack the journal's changes",
		"fs/vfs/writeback/inode.go", "n.w.cache.Cached(n.ino); ok {\n\t\tn.setAttr(cached)",
		"n.w.cache.Cached(n.ino); ok && cached.Version >= a.Version {\n\t\tn.keepIfNewest(cached)",
		simulation, "1m"},
	{"sim: the journal changes a file while the leader decides about it",
		"fs/vfs/cache/decision.go", "if len(t.deciding.on) == 0 {", "if a, _ := t.records.Attr(ino); !a.IsDir() {",
		simulation, "1m"},
	{"sim: a late reply is replayed on names that have changed since",
		"fs/vfs/cache/commit.go", "if !c.isStateBefore(op, r) {", "if false {",
		simulation, "1m"},
	{"sim: the pin of an offload counts as reported",
		"fs/vfs/session/pins.go", "p.addUncalled(ino, p.entry(ino))",
		"if p.pins[ino] == nil {\np.pins[ino] = &pin{}\n}\np.pins[ino].users++",
		simulation, "1m"},
	{"sim: the journal changes a file without a name",
		"fs/vfs/cache/apply.go", "slices.ContainsFunc(inos, c.isUnnamed)", "false",
		simulation, "1m"},
	{"sim: the next session begins before the unsynced files are saved",
		"fs/vfs/client/session.go", "c.turnover.Lock()\n\t\ts := c.Session()\n\t\tc.turnover.Unlock()",
		"if c.turnover.TryLock() {\nc.turnover.Unlock()\n} else {\nc.hooks.AwaitLosses = nil\n}\ns := c.Session()",
		simulation, "1m"},
	{"sim: an extent stays in the cache when its layout is forgotten",
		"raftmeta/state/partial_apply.go", "p.files[i.Ino] = &fileMap{}", "",
		simulation, "1m"},
}
