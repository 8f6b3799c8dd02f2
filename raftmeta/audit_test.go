package raftmeta

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/internal/simnet"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage"
	"dfs/test/must"
)

func TestAuditor_ReadsTheWholeMetadata(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		n, s := c.leader(), c.session()
		id := fs.BlobID{Session: s.ID, Counter: 9}
		file := fs.Create{Parent: fs.RootIno, Name: "f", Ino: s.next, Type: fs.TypeRegular}
		tx := s.tx(&file, &fs.Write{Ino: file.Ino, Extents: []fs.Extent{{Len: 100, Blob: id}}})
		tx.Blobs = []fs.BlobInfo{{ID: id, Length: 100, Sum: 7, Replicas: []fs.NodeID{"n1", "n2"}}}
		result := c.must(n, tx)

		list, err := n.Blobs(c.ctx(), fs.BlobID{}, 5)
		if err != nil || len(list) != 1 || list[0].ID != id || list[0].LiveBytes != 100 || list[0].Index != result.Index {
			t.Errorf("the blobs are %+v, %v", list, err)
		}
		if list, err = n.Blobs(c.ctx(), id, 5); err != nil || len(list) != 0 {
			t.Errorf("after the last blob: %+v, %v", list, err)
		}
		for _, other := range c.nodes {
			if _, err := other.Blobs(c.ctx(), fs.BlobID{}, 5); other != n && !errors.Is(err, fs.ErrNotLeader) {
				t.Errorf("a follower lists blobs: %v", err)
			}
		}

		last := 0.0
		r, err := n.CheckMetadata(c.ctx(), []fs.BlobID{id}, func(share float64) { last = share })
		if err != nil || r.Index < result.Index || len(r.Faults) != 0 || len(r.Files) != 1 || r.Files[0] != "/f" || last != 1 {
			t.Errorf("the check ends at %v with %+v, %v", last, r, err)
		}
		canceled, cancel := context.WithCancel(c.ctx())
		cancel()
		if _, err := n.CheckMetadata(canceled, nil, func(float64) {}); !errors.Is(err, context.Canceled) {
			t.Errorf("a canceled check: %v", err)
		}

		var dump bytes.Buffer
		if err := n.DumpMetadata(c.ctx(), &dump); err != nil {
			t.Fatal(err)
		}
		if at, err := storage.VerifyDump(bytes.NewReader(dump.Bytes())); err != nil || at.Index < result.Index {
			t.Errorf("the dump is from %v, %v", at, err)
		}
		for b, err := range storage.DumpedBlobs(&dump) {
			if err != nil || b.ID != id {
				t.Errorf("the dump has blob %v, %v", b.ID, err)
			}
		}
		bound := fs.WithCaller(c.ctx(), fs.Caller{Owner: fs.Owner{Scope: fs.Scope{Subtree: "/d"}}})
		if err := n.DumpMetadata(bound, &dump); !errors.Is(err, fs.ErrAccess) {
			t.Errorf("a dump for a certificate that is restricted to a subtree: %v", err)
		}
	})
}

func TestCheckAndExplain_KnowWhatOnlySnapshotsHave(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		n, s := c.leader(), c.session()
		snapshot := func(name string) {
			if err := n.CreateSnapshot(c.ctx(), name, 1); err != nil {
				t.Fatal(err)
			}
		}
		must.Happen(c.t, waitMax, "the cluster has the newest level", func() bool { return c.level(n.cfg.ID) == state.NewestLevel })
		snapshot("before")
		id := fs.BlobID{Session: s.ID, Counter: 9}
		dir := fs.Create{Parent: fs.RootIno, Name: "d", Ino: s.next, Type: fs.TypeDir}
		file := fs.Create{Parent: dir.Ino, Name: "f", Ino: s.next + 1, Type: fs.TypeRegular}
		tx := s.tx(&dir, &file, &fs.Write{Ino: file.Ino, Extents: []fs.Extent{{Len: 100, Blob: id}}})
		tx.Blobs = []fs.BlobInfo{{ID: id, Length: 100, Sum: 7, Replicas: []fs.NodeID{"n1"}}}
		c.must(n, tx)
		snapshot("monday")
		snapshot("tuesday")
		c.must(n, s.tx(&fs.Setattr{Ino: file.Ino, Set: fs.SetSize}))
		snapshot("after")

		r, err := n.CheckMetadata(c.ctx(), []fs.BlobID{id}, func(float64) {})
		if err != nil || len(r.Files) != 0 || !slices.Equal(r.SnapshotFiles, []string{"/.snapshots/tuesday/d/f"}) ||
			!slices.Equal(r.Snapshots, []string{"monday", "tuesday"}) {
			t.Errorf("%+v, %v", r, err)
		}
		for _, path := range []string{"/.snapshots/monday/d/f", "/d/.snapshots/tuesday/f"} {
			e, err := n.Explain(c.ctx(), path)
			if err != nil || e.Attr.Ino != file.Ino || len(e.Blobs) != 1 || e.Blobs[0].SnapshotBytes != 100 {
				t.Errorf("%s: %+v, %v", path, e, err)
			}
		}
		for _, path := range []string{"/.snapshots/before/d/f", "/d/.snapshots/before", "/.snapshots/never/d"} {
			if _, err := n.Explain(c.ctx(), path); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("%s: %v", path, err)
			}
		}
		if status, err := n.Status(c.ctx()); err != nil || status.Snapshots.Manual != 4 || status.Snapshots.Bytes != 100 {
			t.Errorf("%+v, %v", status, err)
		}
	})
}
