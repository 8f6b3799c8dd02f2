package state_test

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// image is the file 2, whose written bytes are all different numbers.
type image struct {
	*cluster
	*rand.Rand
	content   map[fs.BlobID][]int
	written   int
	now       []int
	snapshots map[string][]int
	mirrored  []string // the last moments of a mirror
	round     string   // the writes that lead to the last one
}

const imageBytes = 60

func newImage(t *testing.T, seed uint64) *image {
	m := &image{cluster: withTails(t), Rand: rand.New(rand.NewPCG(seed, 4)), content: map[fs.BlobID][]int{},
		now: make([]int, imageBytes), snapshots: map[string][]int{}}
	m.write(0, imageBytes)
	return m
}

func (m *image) write(off, length int) {
	info := m.info(uint32(length))
	for n := range length {
		m.written++
		m.now[off+n], m.content[info.ID] = m.written, append(m.content[info.ID], m.written)
	}
	m.store(2, uint64(off), info)
}

func (m *image) bytesIn(e *fs.Extent) []int { return m.content[e.Blob][e.BlobOff:][:e.Len] }

// copyOf returns a transaction that moves some extents to a new blob.
func (m *image) copyOf(list []state.MappedExtent) *command.Tx {
	info, tx := m.info(0), m.newTx()
	for n, e := range list {
		if n == 0 || list[n-1].Ino != e.Ino {
			tx.Ops = append(tx.Ops, &fs.Remap{Ino: e.Ino, Blob: info.ID, BlobOff: uint64(info.Length)})
		}
		o := tx.Ops[len(tx.Ops)-1].(*fs.Remap)
		o.From = append(o.From, e.Extent)
		m.content[info.ID] = append(m.content[info.ID], m.bytesIn(&e.Extent)...)
		info.Length += uint32(e.Len)
	}
	tx.Blobs = []fs.BlobInfo{info}
	return tx
}

func (m *image) movable() []state.MappedExtent {
	return must.Get(m.view().MovableExtents(0, 0, 10_000))
}

func (m *image) read(v state.View) []int {
	all := make([]int, imageBytes)
	for _, e := range must.Get(v.Layout(2, 0, imageBytes)).Extents {
		copy(all[e.Off:], m.bytesIn(&e))
	}
	return all
}

// writesOfRound returns what the mirror copies in its present round.
func (m *image) writesOfRound() (text string) {
	var stream bytes.Buffer
	must.Succeed(m.t, m.view().WriteDelta(fs.DeltaRequest{From: m.mirrored[0], To: m.mirrored[1], Path: "/"}, &stream))
	must.Succeed(m.t, command.ReadDeltas(&stream, func(d *command.Delta) error {
		for _, op := range d.Ops {
			if w, is := op.(*fs.Write); is {
				text += spell(w.Extents) + " "
			}
		}
		return nil
	}))
	return text
}

func (m *image) changeAtRandom(step int, withMirror bool) {
	off := m.IntN(imageBytes)
	length := 1 + m.IntN(min(imageBytes-off, 9))
	switch name := fmt.Sprint(step); m.IntN(10) {
	case 0:
		m.snapshot(name)
		m.snapshots[name] = slices.Clone(m.now)
		if withMirror && m.IntN(2) == 0 {
			m.mirrored = []string{m.mirrored[1], name}
			m.do(&command.AnchorSnapshot{Name: name, Base: m.mirrored[0]})
			m.round = m.writesOfRound()
		}
	case 1:
		if names := slices.Sorted(maps.Keys(m.snapshots)); len(names) > 3 {
			if name = names[m.IntN(len(names))]; !slices.Contains(m.mirrored, name) {
				m.do(&command.RemoveSnapshot{Name: name})
				delete(m.snapshots, name)
			}
		}
	case 2, 3:
		m.do(&command.ForgetHistory{Records: 1 + m.IntN(20)})
	case 4:
		m.ok(&fs.Allocate{Ino: 2, Off: uint64(off), Len: uint64(length), Mode: fs.AllocatePunch})
		clear(m.now[off:][:length])
	default:
		m.write(off, length)
	}
}

func (m *image) check(when string) {
	must.Succeed(m.t, state.Check(m.kv))
	if got := m.read(m.view()); !slices.Equal(got, m.now) {
		m.t.Fatalf("%s: the file has\n%v, want\n%v", when, got, m.now)
	}
	for name, want := range m.snapshots {
		if got := m.read(must.Get(m.view().InSnapshot(name))); !slices.Equal(got, want) {
			m.t.Fatalf("%s: snapshot %s has\n%v, want\n%v", when, name, got, want)
		}
	}
	if m.mirrored[1] != "" && m.writesOfRound() != m.round {
		m.t.Fatalf("%s: the mirror's round has\n%s, and began with\n%s", when, m.writesOfRound(), m.round)
	}
}

// neededBytes counts the different bytes in the file and its snapshots.
func (m *image) neededBytes() uint64 {
	all := slices.Concat(append(slices.Collect(maps.Values(m.snapshots)), m.now, []int{0})...)
	slices.Sort(all)
	return uint64(len(slices.Compact(all)) - 1)
}

// The compactor reads extents, and commits their copies some changes later.
func TestImage_KeepsItsSnapshotsAndEachByteOnceWhileItIsCompacted(t *testing.T) {
	for seed := range uint64(12) {
		m, withMirror := newImage(t, seed), seed%2 == 1
		m.mirrored = make([]string, 2)
		var list []state.MappedExtent
		for step := range 150 {
			if m.changeAtRandom(step, withMirror); step%3 == 0 {
				if len(list) > 0 {
					m.do(m.copyOf(list))
				}
				list = slices.DeleteFunc(m.movable(), func(state.MappedExtent) bool { return m.IntN(3) == 0 })
			}
			m.check(fmt.Sprintf("seed %d, step %d", seed, step))
			if step%10 == 9 {
				checkBackups(t, m.view())
			}
		}
		for must.Get(m.view().ForgettingHistory()) {
			m.do(&command.ForgetHistory{Records: 100})
		}
		if withMirror {
			continue
		}
		m.do(m.copyOf(m.movable()))
		m.check(fmt.Sprintf("seed %d, at the end", seed))
		if s := m.stats(); s.LiveBytes != m.neededBytes() || s.Blobs-s.Garbage != 1 {
			t.Errorf("seed %d: %+v, want one blob with %d bytes", seed, s, m.neededBytes())
		}
	}
}

func TestImage_HasTheSameExtentsPageByPage(t *testing.T) {
	m := newImage(t, 1)
	m.store(3, 0, m.info(5))
	for step := range 100 {
		m.changeAtRandom(step, false)
	}
	m.ok(size(3, 0))
	all := m.movable()
	ofImage := slices.DeleteFunc(slices.Clone(all), func(e state.MappedExtent) bool { return e.Ino&fs.InoMax != 2 })
	if all[len(all)-1].Ino <= fs.InoMax || len(ofImage) != len(all)-1 {
		t.Fatalf("the list lacks the history of a file: %+v", all)
	}
	for n, page := range []func(fs.Ino, uint64, int) ([]state.MappedExtent, error){
		m.view().MovableExtents, m.view().MovableExtentsOfFile,
	} {
		at := state.MappedExtent{Ino: 2}
		for _, want := range [][]state.MappedExtent{all, ofImage}[n] {
			got := must.Get(page(at.Ino, at.End(), 1))
			if len(got) != 1 || got[0].Ino != want.Ino || got[0].Off != want.Off {
				t.Fatalf("list %d: after %+v comes %+v, want %+v", n, at, got, want)
			}
			at = want
		}
		if rest := must.Get(page(at.Ino, at.End(), 1)); len(rest) > 0 {
			t.Errorf("list %d goes on with %+v", n, rest)
		}
	}
}

func TestAnchor_CoversNewExtentsFirstAndAllIfItIsRepeated(t *testing.T) {
	m := newImage(t, 1)
	want := func(anchored ...bool) {
		t.Helper()
		var got []bool
		for _, e := range m.movable() {
			got = append(got, e.Anchored)
		}
		if !slices.Equal(got, anchored) {
			t.Errorf("anchored are %v, want %v", got, anchored)
		}
	}
	m.snapshot("a")
	m.write(0, 10)
	m.snapshot("b")
	want(false, false, false) // the new bytes, the rest, and the overwritten bytes
	m.do(&command.AnchorSnapshot{Name: "a"})
	want(false, true, true)
	m.do(&command.AnchorSnapshot{Name: "b", Base: "a"})
	want(true, false, false)
	m.do(&command.AnchorSnapshot{Name: "b", Base: "a"})
	want(true, true, false)
	m.do(&command.RemoveSnapshot{Name: "b"})
	want(false, false, false)
	m.refuse(fs.CodeNotExist, &command.AnchorSnapshot{Name: "b"})
}

func TestRemap_KeepsThePolicyThatASnapshotWants(t *testing.T) {
	for name, change := range map[string]func(c *cluster){
		"deleted": func(c *cluster) { c.removeFile(3, 10, "f") },
		"moved":   func(c *cluster) { c.ok(&fs.Rename{Parent: 3, Name: "f", NewParent: 2, NewName: "f"}) },
	} {
		c := withPolicies(t)
		old := c.snapshotOfFile(3)
		change(c)
		m := &image{cluster: c, content: map[fs.BlobID][]int{old: make([]int, 10)}}
		tx := m.copyOf(m.movable())
		c.do(tx)
		if c.wants(tx.Blobs[0].ID, 5); c.blob(old).LiveBytes != 0 {
			t.Errorf("%s: the snapshot keeps the old blob", name)
		}
	}
}

func TestRemap_LeavesSnapshotsAloneUntilANewPolicyHasReachedThem(t *testing.T) {
	c := withPolicies(t)
	old := c.snapshotOfFile(4)
	c.removeFile(4, 10, "f")
	c.do(&command.SetPolicy{Path: "/plain", Policy: fs.Policy{Replicas: 5}})
	m := &image{cluster: c, content: map[fs.BlobID][]int{old: make([]int, 10)}}
	if c.do(m.copyOf(m.movable())); c.blob(old).LiveBytes != 10 {
		t.Error("the bytes have left the blob that the policy scan knows")
	}
}

func TestAnchor_CoversTheSnapshotOfABackupWhileThatRuns(t *testing.T) {
	m := newImage(t, 1)
	s := m.do(&command.OpenSession{Mount: fs.Mount{Path: fs.BackupPath, ReadOnly: true}}).Session
	if m.snapshot("monday"); m.movable()[0].Anchored {
		t.Error("a backup anchors another snapshot")
	}
	if m.snapshot("backup-1"); !m.movable()[0].Anchored {
		t.Error("the backup's snapshot has no anchor")
	}
	if m.do(&command.EndSession{Session: s.ID, Epoch: s.Epoch}); m.movable()[0].Anchored {
		t.Error("the anchor outlasts the backup")
	}
}

func TestRemap_OfBytesThatSnapshotsHaveMakesNoPolicyScanDue(t *testing.T) {
	c := withPolicies(t)
	m := &image{cluster: c, content: map[fs.BlobID][]int{c.snapshotOfFile(3): make([]int, 10)}}
	c.do(&command.SetBlobPolicies{Began: c.index, Done: true, Again: true})
	began := c.index
	c.do(m.copyOf(m.movable()))
	c.do(&command.SetBlobPolicies{Began: began, Done: true})
	if _, due, err := c.view().PolicyScanDue(); due || err != nil {
		t.Errorf("another scan is due after a Remap during a scan: %v", err)
	}
}
