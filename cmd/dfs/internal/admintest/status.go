// Package admintest has example data, certificates and clusters for the tests of commands.
package admintest

import (
	"strings"
	"testing"

	"dfs/fs"
)

// Healthy returns the status of a cluster of three nodes without problems.
func Healthy() *fs.Status {
	s := &fs.Status{Cluster: "c1", Node: "a", Leader: "a", Term: 3, Quorum: true, Applied: 10, Commit: 10, Replicas: 3,
		MinReplicas: 2, MinReplicasWanted: 2, Upkeep: fs.Upkeep{Whole: 10},
		Sessions: []fs.SessionStatus{{Session: fs.Session{ID: 7}, Mount: fs.Mount{Host: "m", Path: "/mnt/x",
			Version: "v1"}, IdleMillis: 900}}}
	for _, id := range []fs.NodeID{"a", "b", "c"} {
		s.Nodes = append(s.Nodes, fs.NodeStatus{NodeInfo: fs.NodeInfo{ID: id, Addr: "127.0.0.1:7400", State: fs.NodeAlive,
			Load: fs.Load{DiskTotalBytes: 100 << 30, DiskFreeBytes: 50 << 30}}, Voter: true, Member: true, Metadata: true,
			Storing: true, Applied: 10, Version: "v1"})
	}
	return s
}

// ExampleStatus returns the status of a cluster whose nodes have different roles and problems.
func ExampleStatus() *fs.Status {
	return &fs.Status{
		Cluster: "c1", Node: "a", Leader: "b", Term: 3, Quorum: true, Applied: 10, Commit: 12, Inodes: 1234, Level: 5,
		Replicas: 3, MinReplicas: 2, MinReplicasWanted: 2,
		Nodes: []fs.NodeStatus{
			{NodeInfo: fs.NodeInfo{ID: "a", Addr: "h:1", Zone: "r1", State: fs.NodeAlive,
				Load: fs.Load{DiskTotalBytes: 2 << 30, DiskFreeBytes: 1 << 30, CPU: 0.256}}, Voter: true, Member: true,
				Metadata: true, Applied: 10, Version: "v1"},
			{NodeInfo: fs.NodeInfo{ID: "b", Addr: "h:2", State: fs.NodeAlive, Load: fs.Load{ReadOnly: true}}, Voter: true,
				Member: true, Metadata: true, Applied: 12},
			{NodeInfo: fs.NodeInfo{ID: "c", Addr: "h:3", State: fs.NodeDead}, Member: true, Metadata: true},
			{NodeInfo: fs.NodeInfo{ID: "d", Addr: "h:4", State: fs.NodeAlive}},
		},
		Sessions: []fs.SessionStatus{{Session: fs.Session{ID: 7}, Mount: fs.Mount{Host: "m", PID: 42, Path: "/mnt/x"},
			Pins: 2, IdleMillis: 1500}},
		Blobs: fs.BlobsStatus{Count: 4, Bytes: 8 << 20, LiveBytes: 6 << 20, UnderReplicated: 1, Garbage: 2},
	}
}

// Line returns the line of a status that begins with a word.
func Line(t *testing.T, status, first string) string {
	t.Helper()
	for l := range strings.Lines(status) {
		if f := strings.Fields(l); len(f) > 0 && f[0] == first {
			return l
		}
	}
	t.Fatalf("no line starts with %q:\n%s", first, status)
	return ""
}
