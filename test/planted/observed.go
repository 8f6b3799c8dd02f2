package main

// observedFaults try the simulation's checks of the kernel's caches, times, refusals, free space and
// snapshots. Most were never in the product.
var observedFaults = []fault{
	{"kernel: names stay cached after the release of their directory", fixedSeeds, []edit{
		{"fs/vfs/cache/kernel.go", "k.attr.IsDir() && k.attr.Nlink > 0", "false"},
	}},
	{"kernel: the missing names of an empty directory stay cached", fixedSeeds, []edit{
		{"fs/vfs/cache/kernel.go", "k.attr.Nlink > 0", "k.attr.Nlink > 0 && k.attr.Mtime != k.attr.Btime"},
	}},
	{"kernel: the size of a lost write stays cached", fixedSeeds, []edit{
		{"fs/vfs/writeback/losses.go", "n.w.cache.Kernel().DropAttr(n.ino)", ""},
	}},
	{"times: a rename keeps the ctime", fixedSeeds, []edit{
		{"raftmeta/state/internal/posix/rename.go", "ns.touchCtime(moved, o.Time)", "ns.touchCtime(moved, moved.Ctime)"},
	}},
	{"times: a flush sets the ctime back", fixedSeeds, []edit{
		{"fs/vfs/writeback/setattr.go", "a.Ino == n.ino && !n.gone && n.unflushed()", "false"},
	}},
	{"times: a mount does not show its own read", fixedSeeds, []edit{
		{"fs/vfs/atime/reads.go", "a.Atime = e.time", "a.Atime = e.seen"},
	}},
	{"snapshot: a listing lacks its first name", fixedSeeds, []edit{
		{"raftmeta/state/scope.go", "v.Readdir(dir, after, limit)",
			"v.Readdir(dir, max(after, fs.FirstCookie*fs.Cookie(min(v.snapshot, 1))), limit)"},
	}},
	{"quota: each transaction may use the margin", fixedSeeds, []edit{
		{"raftmeta/state/internal/machine/apply.go", "mayOverdraw = m.Acknowledged", "mayOverdraw = true"},
	}},
	{"quota: reservations ignore the inodes in use", fixedSeeds, []edit{
		{"raftmeta/leader/reservations.go", "p.Limits.Inodes - min(p.Used.Inodes, p.Limits.Inodes)", "p.Limits.Inodes - 0"},
	}},
	{"quota: a write is refused although it fits", fixedSeeds, []edit{
		{"fs/vfs/writeback/write.go", "r.Full && off >= n.Attr().Size", "true"},
	}},
	{"statfs: the outermost quota counts instead of the tightest", fixedSeeds, []edit{
		{"raftmeta/state/view_quotas.go", "p.Left() < s.FreeBytes", "true"},
	}},
	{"subtree: the leader shows what is outside", fixedSeeds, []edit{
		{"raftmeta/state/scope.go", "t.Within(ino, b.s.Root)", "t.Within(ino, fs.RootIno)"},
	}},
	{"rights: a directory is closed over unsynced work", test{"./raftmeta/state", "TestClosingBy"}, []edit{
		{"raftmeta/state/closing.go", "return !b.s.Squash.AllowsUser(c.owner)", "return false"},
	}},
	{"sessions: an operator's end does not wait for the leases", test{"./raftmeta", "AnOperatorHasEnded"}, []edit{
		{"raftmeta/leader/sessioncalls.go", "lifecycle.Evict", "lifecycle.Expire"},
	}},
	{"sessions: one ends because it waits for another", test{"./raftmeta", "WhileItWaitsForAnother"}, []edit{
		{"raftmeta/leader/stream.go", "s.t.leases.IsHeldUp(e.ID)", "false"},
	}},
	{"rights: a sticky directory protects nothing", fixedSeeds, []edit{
		{"raftmeta/state/internal/posix/squash.go", "onlyRoot(d.Mode&fs.ModeSticky != 0 && !s.owns(d) && !s.owns(victim))",
			"onlyRoot(victim == nil)"},
	}},
	{"rights: the leader shows data without the permission to read", fixedSeeds, []edit{
		{"raftmeta/state/scope.go", "readPermitted(b, ino, PermRead, ", "readPermitted(b, ino, 0, "},
	}},
	{"rights: a squashed root follows cached names past an ACL", fixedSeeds, []edit{
		{"fs/vfs/squash.go", "!errors.Is(err, fs.ErrNoXattr)", "errors.Is(err, fs.ErrCorrupt)"},
	}},
}
