package leader

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/space"
	"dfs/test/must"
)

func TestFullWitness_RefusesWritesAndCostsNoDeletedFileOfTheServers(t *testing.T) {
	testFilled(t, func(t *testing.T, f *filled) {
		f.l.space.Nodes = func() fs.Event { return fs.Event{Nodes: f.nodes, MinReplicas: 2} }
		f.report(space.Shown.Bytes(diskBytes)+500*mib, 0)
		server, witness := &f.nodes[1], &f.nodes[2]
		witness.Witness, witness.Draining = true, true
		witness.Load = fs.Load{DiskTotalBytes: 100 * mib, DiskFreeBytes: space.Shown.Bytes(100*mib) + 30*mib}
		f.remove(2)
		f.shows(504)

		server.State = fs.NodeDead
		f.shows(30)
		if wait, err := f.admit(0, mib); wait || err != nil {
			t.Errorf("while the witness has room, a write waits: %v, %v", wait, err)
		}
		witness.Load.DiskFreeBytes = space.Writes.Bytes(100 * mib)
		f.shows(0)
		if wait, err := f.admit(0, mib); !wait || err != nil {
			t.Errorf("before the trash is searched, a write waits: %v, %v", wait, err)
		}
		f.keeps("2")
		if _, err := f.admit(0, mib); !errors.Is(err, fs.ErrNoSpace) || f.l.GivesWay() {
			t.Errorf("a write to the full witness: %v", err)
		}
		if total := must.Get(f.l.Statfs(t.Context(), fs.RootIno)).TotalBytes; total != diskBytes {
			t.Errorf("the filesystem has shrunk to %d bytes", total)
		}

		server.State = fs.NodeAlive
		if wait, err := f.admit(0, mib); wait || err != nil {
			t.Errorf("after the return of the server, a write waits: %v, %v", wait, err)
		}
	})
}

func TestFullWitness_TakesOnlyTheDeletedFilesThatFreeIt(t *testing.T) {
	testFilled(t, func(t *testing.T, f *filled) {
		f.l.space.Nodes = func() fs.Event { return fs.Event{Nodes: f.nodes, MinReplicas: 2} }
		f.report(space.Shown.Bytes(diskBytes)+500*mib, 0)
		f.do(&command.PutNode{Node: fs.NodeInfo{ID: "w", Addr: "w:1", Witness: true}})
		f.nodes[1].State = fs.NodeDead
		f.nodes[2] = fs.NodeInfo{ID: "w", State: fs.NodeAlive, Witness: true, Draining: true,
			Load: fs.Load{DiskTotalBytes: 100 * mib, DiskFreeBytes: space.Writes.Bytes(100 * mib)}}
		write := func(ino fs.Ino) {
			id := fs.BlobID{Session: f.session.ID, Counter: uint64(ino)}
			f.commit([]fs.BlobInfo{{ID: id, Length: fs.BlobMax, Replicas: []fs.NodeID{"a", "w"}}},
				&fs.Create{Parent: fs.RootIno, Name: fmt.Sprint(ino), Ino: ino, Type: fs.TypeRegular},
				&fs.Write{Ino: ino, Extents: []fs.Extent{{Len: fs.BlobMax, Blob: id}}})
		}
		write(30)
		f.do(&command.MakeSnapshot{Name: "s", Time: fs.TimeOf(f.now), Origin: fs.OriginHourly})
		write(31)
		write(32)
		f.commit(nil, &fs.Clone{Src: 32, Dst: 3, Len: fs.BlobMax})
		f.remove(2, 30, 31, 32)              // on the servers; in the snapshot; only there; shared with a file
		f.nodes[2].Load.DiskFreeBytes -= mib // more than the trash has there
		must.Get(f.admit(0, mib))
		f.keeps("2", "30", "31", "32")
		if _, err := f.admit(0, mib); !errors.Is(err, fs.ErrNoSpace) || f.l.GivesWay() {
			t.Errorf("when a purge would be too little: %v", err)
		}
		f.nodes[2].Load.DiskFreeBytes += mib
		time.Sleep(time.Hour)
		if f.keeps("2", "30", "31", "32"); !f.l.GivesWay() {
			t.Error("without a writer, the trash should stay and be known to help")
		}
		if wait, err := f.admit(0, mib); !wait || err != nil {
			t.Errorf("a write waits: %v, %v", wait, err)
		}
		f.keeps("2", "30", "32")
		time.Sleep(2 * time.Minute) // and the witness reports no space
		must.Get(f.admit(0, 1))
		f.keeps("2", "30", "32")
		if _, err := f.admit(0, mib); !errors.Is(err, fs.ErrNoSpace) {
			t.Errorf("when nothing more helps: %v", err)
		}
	})
}
