package main

// workoutFaults show that the workouts of the simulation can fail. A reader who knew no test has chosen them.
var workoutFaults = []fault{
	{"the steps of a large copy keep the set-id bits", inWorkout("data"), []edit{
		{"fs/vfs/clone.go", "Len: step, KillPriv: op.KillPriv}", "Len: step}"},
	}},
	{"a zeroed range is not reported to the mapped pages", inWorkout("data"), []edit{
		{"fs/vfs/allocate.go", "op.Mode != fs.AllocatePlain && !errors", "op.Mode == fs.AllocatePunch && !errors"},
	}},
	{"the rest of a divided flush is taken from the start of its segment", inWorkout("data"), []edit{
		{"fs/vfs/dirty/segments.go",
			"first := Segment{off, l[0].Data[off-l[0].Off:]}",
			"first := Segment{off, l[0].Data[:l[0].End()-off]}"},
	}},
	{"a crash forgets that a file has lost data", inWorkout("losses"), []edit{
		{"fs/vfs/writeback/handover.go", "w.losses.Inherit(changes)", ""},
	}},
	{"after a handover all ranges of an owner have one type", inWorkout("locks"), []edit{
		{"fs/vfs/locktable/handover.go",
			"o.held.Set(l.Start, l.End, l.Type)",
			"o.held.Set(l.Start, l.End, owner.Held[0].Type)"},
	}},
	{"a mount decides locks while it returns their delegation", inWorkout("locks"), []edit{
		{"fs/vfs/locktable/delegation.go", "\td.ending = true\n\tc.Returns = d.seq", "\tc.Returns = d.seq"},
	}},
	{"a queued request waits for its own owner", inWorkout("locks"), []edit{
		{"fs/lock/queue.go", "h.kind != w.kind || h.owner == w.owner", "h.kind != w.kind"},
	}},
	{"a mount forgets revocations while one call is in flight", inWorkout("leases"), []edit{
		{"fs/lease/holder.go", "if h.inFlight--; h.inFlight == 0 {", "if h.inFlight--; h.inFlight <= 1 {"},
	}},
	{"the kernel keeps the names of an invalidated directory", inWorkout("rights"), []edit{
		{"fs/vfs/cache/kernel.go",
			"return k.attr.Ino == 0 || k.attr.IsDir() && k.attr.Nlink > 0",
			"return k.attr.IsDir() && k.attr.Nlink > 0"},
	}},
	{"a directory is closed before squashed mounts have committed", inWorkout("rights"), []edit{
		{"raftmeta/leader/reach.go", "(e.Root != fs.RootIno || e.Squash.On())", "e.Root != fs.RootIno"},
	}},
	{"shared leases stay on an inode that is checked, and changed by name", inWorkout("rights"), []edit{
		{"raftmeta/leases/transaction.go",
			"\t\tfor ino := range t.changes {\n\t\t\tdelete(found, ino)\n\t\t}",
			"\t\tfor ino := range t.changes {\n\t\t\tdelete(found, ino)\n\t\t}\n\t\tfor ino := range t.looks {\n\t\t\tdelete(found, ino)\n\t\t}"},
	}},
	{"an exchange moves a directory that the user may not write", inWorkout("rights"), []edit{
		{"raftmeta/state/internal/posix/squash.go",
			"moves && o.Flags&fs.RenameExchange != 0",
			"moves && o.Flags&fs.RenameNoReplace != 0"},
	}},
	{"a file without a name ignores the umask", inWorkout("rights"), []edit{
		{"raftmeta/state/internal/posix/acl.go", "return ns.inherit(i, dir, o.Umask)", "return ns.inherit(i, dir, 0)"},
	}},
	{"a remap maps each piece of an extent to the start of its copy", inWorkout("blobs"), []edit{
		{"raftmeta/state/internal/machine/remap.go", "BlobOff: copied + e.Off - from.Off}", "BlobOff: copied}"},
	}},
	{"the blobs of a dissolved stripe ignore their policy", inWorkout("blobs"), []edit{
		{"raftmeta/state/internal/machine/stripes.go", "b.Wanted = c.replicasOf(b)", "b.Wanted = c.config.Replicas"},
	}},
	{"a policy scan lowers a blob that was mapped meanwhile", inWorkout("blobs"), []edit{
		{"raftmeta/state/internal/machine/policies.go", "if max(b.Index, b.Mapped) > m.Began {", "if b.Index > m.Began {"},
	}},
	{"the replica index ends after its first page", inWorkout("blobs"), []edit{
		{"raftmeta/state/internal/machine/replicaindex.go", "\tif len(page) < m.Blobs {", "\tif len(page) <= m.Blobs {"},
	}},
	{"a remote verdict loses that the blob is registered", inWorkout("catalog"), []edit{
		{"blob/catalog/convert.go", "Registered: p.GetRegistered(),", "Registered: action == Surplus,"},
	}},
	{"compression restores an old label", inWorkout("badger"), []edit{
		{"blob/badgerstore/compress.go",
			"\t\t\tnow.stored, now.futile = rec.stored, rec.futile\n\t\t\tbatch.setRecord(id, now)",
			"\t\t\told.stored, old.futile = rec.stored, rec.futile\n\t\t\tbatch.setRecord(id, old)"},
	}},
	{"garbage stays only for the newest backup", inWorkout("upkeep"), []edit{
		{"blob/replica/internal/repair/collect.go", "index = min(index, uint64(s.Epoch))", "index = uint64(s.Epoch)"},
	}},
	{"a stripe ends after the verification of only one blob", inWorkout("upkeep"), []edit{
		{"blob/replica/internal/repair/dissolve.go",
			"if d.End && slices.ContainsFunc(d.live, unconfirmed) {",
			"if d.End && len(d.live) > 0 && unconfirmed(d.live[0]) {"},
	}},
	{"a node drops unknown blobs during a dispute", inWorkout("upkeep"), []edit{
		{"blob/replica/internal/reconcile/settle.go",
			"s.KeepUnlisted || s.recovered || s.IsDisputed()",
			"s.KeepUnlisted || s.recovered"},
	}},
}
