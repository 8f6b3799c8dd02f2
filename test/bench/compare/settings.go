package main

import (
	"fmt"
	"strings"
	"time"

	"dfs/test/bench/internal/testbed"
	w "dfs/test/bench/internal/workload"
)

// setting is an arrangement of machines, with the workloads that run on it. It makes one table.
type setting struct {
	name, title string
	shapes      []testbed.Shape // each is a new cluster of each system
	writerMiB   int             // what each mount writes, if the links are limited
	workloads   []w.Workload
	inBlocks    bool // a workload has all its rounds before the next one, so that it meets no after-effects of others
}

// linkMbit is so low that one machine can fill all links.
const linkMbit = 100

var settings = []setting{{
	name: "one", title: "One mount",
	shapes: []testbed.Shape{{Nodes: 3, Mounts: 1}},
	workloads: []w.Workload{w.Costs, w.DfsBench("tree", ""), w.DfsBench("files", ""), w.DfsBench("sync", ""), w.DfsBench("large", ""),
		w.DfsBench("git", "git"), w.DfsBench("sql", "sqlite3"), w.DfsBench("build", "go"), w.Fio},
}, {
	name: "fixed", title: "One mount, fixed work",
	shapes:    []testbed.Shape{{Nodes: 3, Mounts: 1}},
	workloads: []w.Workload{w.Idle, w.FixedTree, w.FixedAppends, w.FixedLarge},
}, {
	name: "bursts", title: "Two mounts, short bursts of work",
	shapes:    []testbed.Shape{{Nodes: 3, Mounts: 2}},
	workloads: w.Bursts, inBlocks: true,
}, {
	name: "meeting", title: "A second mount comes near",
	shapes:    []testbed.Shape{{Nodes: 3, Mounts: 2}},
	workloads: []w.Workload{w.LiveCopy, w.FreshTree, w.Neighbour},
}, {
	name: "parallel", title: "Many programs at once",
	shapes:    []testbed.Shape{{Nodes: 3, Mounts: 2}},
	workloads: []w.Workload{w.Syncs, w.ColdReads, w.Crowding, w.Floor},
}, {
	name: "three", title: "Three mounts",
	shapes: []testbed.Shape{{Nodes: 3, Mounts: 3}},
	workloads: []w.Workload{w.Handover, w.Dataset, w.SharedDirectory, w.OwnDirectories, w.Strided, w.Segments, w.Log, w.Watched,
		w.Queue, w.Counter},
}, {
	name: "delay", title: "Three mounts, a round trip of 2 ms",
	shapes:    []testbed.Shape{{Nodes: 3, Mounts: 3, RoundTrip: 2 * time.Millisecond}},
	workloads: []w.Workload{w.Handover, w.Dataset, w.SharedDirectory, w.Queue, w.Counter},
}, {
	name: "links", title: "Nine nodes and three mounts, each with a link of 100 Mbit/s",
	shapes:    []testbed.Shape{{Nodes: 9, Mounts: 3, LinkMbit: linkMbit}},
	writerMiB: 64,
	workloads: []w.Workload{w.OneWriter, w.OwnFiles, w.Parts},
}, {
	name: "scale", title: "From 3 to 12 nodes and mounts, each with a link of 100 Mbit/s",
	shapes: []testbed.Shape{{Nodes: 3, Mounts: 3, LinkMbit: linkMbit}, {Nodes: 6, Mounts: 6, LinkMbit: linkMbit},
		{Nodes: 12, Mounts: 12, LinkMbit: linkMbit}},
	writerMiB: 16, // the nodes' links allow each mount a third of its own
	workloads: []w.Workload{w.Throughput},
}, {
	name: "repair", title: "Repair on six nodes, each with a link of 100 Mbit/s",
	shapes:    []testbed.Shape{{Nodes: 6, Mounts: 2, LinkMbit: linkMbit, Eager: true}},
	writerMiB: 16,
	workloads: []w.Workload{w.Death, w.Drain, w.Users},
}, {
	name: "repair12", title: "Repair on twelve nodes, each with a link of 100 Mbit/s",
	shapes:    []testbed.Shape{{Nodes: 12, Mounts: 2, LinkMbit: linkMbit, Eager: true}},
	writerMiB: 16,
	workloads: []w.Workload{w.Death},
}}

func (s setting) workloadNames() (names []string) {
	for _, work := range s.workloads {
		names = append(names, work.Name)
	}
	return names
}

func describeSettings() (text string) {
	for _, s := range settings {
		text += fmt.Sprintf("  %-8s %s\n           %s\n", s.name, s.title, strings.Join(s.workloadNames(), ", "))
	}
	return text
}
