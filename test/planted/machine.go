package main

// machineFaults make a node misjudge the machine around it.
var machineFaults = []fault{
	{"a node does not wait for the space of deleted files", test{"./raftmeta/space", "TestSpaceOfADeletedFile"}, []edit{
		{"raftmeta/space/disk.go", "durable.AwaitFreed(d.dir)\n\treturn d.free()", "return d.free()"},
	}},
	{"the dirty pages on btrfs count as free space", test{"./raftmeta/space", "TestDirtyPagesOfAMapping"}, []edit{
		{"fs/durable/syscalls.go", "free -= min(free, promised)", "free -= min(0, promised)"},
	}},
	{"a directory that is bound onto itself counts as mounted", test{"./cmd/internal/localfs", "TestDirectoryThatIsBound"}, []edit{
		{"cmd/internal/localfs/fstab.go", "isOnlyBoundOntoItself(chain) &&", "false &&"},
	}},
	{"a subvolume counts as another disk", test{"./cmd/dfsnode/diskprocess", "TestSubvolume"}, []edit{
		{"cmd/internal/localfs/localfs.go", "len(mounts) > 0", "false"},
	}},
	{"a short name is forgotten while its zone's server is down", test{"./cluster/internal/endpoint", "TestShortName"}, []edit{
		{"cluster/internal/endpoint/nameservers.go", "StrictErrors: true", "StrictErrors: false"},
	}},
	{"a slow start holds up logins", test{"./cmd/dfsnode/service", "TestSlowStart"}, []edit{
		{"cmd/dfsnode/service/starting.go", `state = "READY=1"`, `state = ""`},
	}},
	{"the machine's own name hides dead name servers", test{"./cmd/dfsnode/node", "TestNameOfThisMachine"}, []edit{
		{"cmd/dfsnode/node/network.go", "!ip.IsLoopback() && !slices.Contains(own, ip)", "ip.IsValid()"},
	}},
}
