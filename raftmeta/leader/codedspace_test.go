package leader

import (
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/space"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// code makes a stripe of 2+1 of each two files. It takes 4 MiB on each of the three nodes.
func (f *filled) code() {
	for _, n := range f.nodes {
		f.do(&command.PutNode{Node: n, Storing: true})
	}
	for ino := uint64(2); ino <= 21; ino += 2 {
		f.do(&command.MakeStripe{Sums: [][]byte{{1}, {2}},
			Data: []command.SetReplicas{
				{Blob: fs.BlobID{Session: f.session.ID, Counter: ino}, Remove: []fs.NodeID{"b", "c"}},
				{Blob: fs.BlobID{Session: f.session.ID, Counter: ino + 1}, Remove: []fs.NodeID{"a", "c"}}},
			Parity: []fs.BlobInfo{{ID: fs.BlobID{Session: fs.ParitySession, Counter: ino}, Length: fs.BlobMax,
				Replicas: []fs.NodeID{"c"}}}})
	}
}

func (f *filled) purgeAll() {
	purge := &command.TendTrash{}
	for _, name := range must.Get(state.NewView(f.kv).TrashedNames(state.TrashedName{}, 100)) {
		purge.Purge = append(purge.Purge, name.TrashedName)
	}
	f.do(purge)
}

func TestStatfs_ShowsWhatFitsIntoTheSpaceOfDeletedStripes(t *testing.T) {
	testFilled(t, func(t *testing.T, f *filled) {
		f.code()
		f.remove(2, 3, 4, 5, 6, 7)
		f.shows(12)
		f.purgeAll()
		f.shows(12)
		f.report(space.Shown.Bytes(diskBytes), 0)
		f.collect()
		f.shows(12)
	})
}

func TestStatfs_ShowsDeletedPartsOfStripesOnlyIfTheRestCanBeCodedAgain(t *testing.T) {
	testFilled(t, func(t *testing.T, f *filled) {
		f.code()
		showsUnlessZonesForbid := func(freeMiB uint64) {
			t.Helper()
			f.shows(freeMiB)
			f.nodes[0].Zone = "other"
			f.shows(0)
			f.nodes[0].Zone = ""
		}
		f.remove(2, 4, 6, 8, 10, 12)
		showsUnlessZonesForbid(8)
		f.purgeAll()
		showsUnlessZonesForbid(8)
		f.commit(nil, &fs.Setattr{Ino: 14, Set: fs.SetSize, Size: mib})
		showsUnlessZonesForbid(9)
	})
}
