package statetest

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state"
)

// CompareAnswers reports a difference between the replies of the state machine and the model. It
// ignores Versions, which the model does not have.
func CompareAnswers(got, want state.Reply) error {
	got.Tx = WithoutVersions(got.Tx)
	if !reflect.DeepEqual(got, want) {
		return fmt.Errorf("answered\n%+v %+v, the model\n%+v %+v", got, got.Tx, want, want.Tx)
	}
	return nil
}

// WithoutVersions returns a copy of a result in which all Versions are 0.
func WithoutVersions(r *fs.TxResult) *fs.TxResult {
	if r == nil {
		return nil
	}
	c := *r
	c.Results = slices.Clone(r.Results)
	for n := range c.Results {
		p := &c.Results[n]
		p.Attr.Version, p.Parent.Version, p.Replaced.Version = 0, 0, 0
	}
	return &c
}

// Compare reports differences between a state and the model.
func Compare(r state.Reader, m *Model) error {
	v := state.NewView(r)
	return errors.Join(m.compareInodes(v), m.compareBlobs(v), m.compareCluster(v), m.compareQuotas(v))
}

func (m *Model) compareInodes(v state.View) error {
	stats, err := v.Stats()
	if err != nil {
		return err
	}
	if stats.Inodes != uint64(len(m.inodes)) {
		return fmt.Errorf("there are %d inodes, in the model %d", stats.Inodes, len(m.inodes))
	}
	var orphans []fs.Ino
	for _, ino := range slices.Sorted(maps.Keys(m.inodes)) {
		if m.orphan(ino) {
			orphans = append(orphans, ino)
		}
		if err := m.compareInode(v, m.inodes[ino]); err != nil {
			return fmt.Errorf("inode %d: %w", ino, err)
		}
	}
	got, err := v.Orphans(0, math.MaxInt)
	if err != nil || !slices.Equal(got, orphans) {
		return fmt.Errorf("the orphans are %v (%w), in the model %v", got, err, orphans)
	}
	if m.inodes[fs.RootIno] == nil { // before Init
		return nil
	}
	return m.compareWithin(v)
}

func (m *Model) compareInode(v state.View, f *file) error {
	ino := f.attr.Ino
	got, err := v.Getattr(ino)
	if err != nil {
		return err
	}
	got.Version = 0
	if want := m.attr(f); got != want {
		return fmt.Errorf("attributes\n%+v, in the model\n%+v", got, want)
	}
	if parents, err := v.ParentDirs(ino, math.MaxInt); err != nil || !slices.Equal(parents, m.parents(ino)) {
		return fmt.Errorf("it has names in %v (%w), in the model in %v", parents, err, m.parents(ino))
	}
	if err := compareXattrs(v, f); err != nil {
		return err
	}
	switch f.attr.Type {
	case fs.TypeDir:
		return m.compareDir(v, f)
	case fs.TypeRegular:
		return compareData(v, f)
	case fs.TypeSymlink:
		target, err := v.Readlink(ino)
		if err != nil || target != f.target {
			return fmt.Errorf("target %q (%w), in the model %q", target, err, f.target)
		}
	}
	return nil
}

func (m *Model) compareWithin(v state.View) error {
	for _, name := range names[:2] {
		top, ok := m.inodes[fs.RootIno].children[name]
		if !ok {
			continue
		}
		below := m.below(top)
		for ino := range m.inodes {
			if in, err := v.Within(ino, top); err != nil || in != below[ino] {
				return fmt.Errorf("inode %d lies within %d: %v (%w), in the model %v", ino, top, in, err, below[ino])
			}
		}
	}
	return nil
}

func (m *Model) compareDir(v state.View, f *file) error {
	listing, err := v.Readdir(f.attr.Ino, 0, fs.ReaddirMax)
	if err != nil {
		return err
	}
	list := listing.Entries
	if n := len(list); listing.End < fs.FirstCookie || n > 0 && list[n-1].Cookie >= listing.End {
		return fmt.Errorf("entries %v, none of them to come before %d", list, listing.End)
	}
	got := map[string]fs.Ino{}
	for _, d := range list {
		got[d.Name] = d.Attr.Ino
		attr, err := v.Lookup(f.attr.Ino, d.Name)
		if f.attr.Nlink == 0 && err != nil || attr != d.Attr {
			return fmt.Errorf("look up %q: %+v (%w), listed as %+v", d.Name, attr, err, d.Attr)
		}
	}
	if len(got) != len(list) || !maps.Equal(got, f.children) {
		return fmt.Errorf("entries %v, in the model %v", list, f.children)
	}
	return nil
}

func compareXattrs(v state.View, f *file) error {
	list, err := v.Listxattr(f.attr.Ino)
	if err != nil {
		return err
	}
	if want := slices.Sorted(maps.Keys(f.xattrs)); !slices.Equal(list, want) {
		return fmt.Errorf("xattrs %q, in the model %q", list, want)
	}
	for _, name := range list {
		if value, err := v.Getxattr(f.attr.Ino, name); err != nil || string(value) != f.xattrs[name] {
			return fmt.Errorf("xattr %q: %q (%w), in the model %q", name, value, err, f.xattrs[name])
		}
	}
	return nil
}

func compareData(v state.View, f *file) error {
	got, err := ReadFile(v, f.attr.Ino)
	if err != nil {
		return err
	}
	want := make([]byte, len(f.data))
	for n, c := range f.data {
		want[n] = c.value
	}
	if string(got) != string(want) {
		return fmt.Errorf("content\n%x, in the model\n%x", got, want)
	}
	return nil
}

// ReadFile reads a whole file. It assumes that all blobs have the contents that BlobByte defines.
func ReadFile(v state.View, ino fs.Ino) ([]byte, error) {
	l, err := v.Layout(ino, 0, math.MaxUint64)
	if err != nil {
		return nil, err
	}
	data := make([]byte, l.Attr.Size)
	for _, e := range l.Extents {
		for n := range e.Len {
			if e.Inline() {
				data[e.Off+n] = e.Data[n]
			} else {
				data[e.Off+n] = BlobByte(e.Blob, e.BlobOff+n)
			}
		}
	}
	return data, nil
}

func (m *Model) compareBlobs(v state.View) error {
	if forgetting, err := v.ForgettingReplicas(); err != nil || forgetting {
		return err // the blobs are compared after the next command
	}
	records, err := v.Blobs(fs.BlobID{}, math.MaxInt)
	if err != nil {
		return err
	}
	if len(records) != len(m.blobs) {
		return fmt.Errorf("%d blobs, in the model %d", len(records), len(m.blobs))
	}
	var garbage, short []fs.BlobID
	for _, r := range records {
		b := m.blobs[r.ID]
		if b == nil {
			return fmt.Errorf("blob %v is not in the model", r.ID)
		}
		m.followPolicy(b, r.Policy)
		if r.Seq != b.seq || r.Index != b.index {
			return fmt.Errorf("blob %v came with transaction %d at index %d, in the model %d at %d",
				r.ID, r.Seq, r.Index, b.seq, b.index)
		}
		if b.garbage() {
			garbage = append(garbage, r.ID)
		}
		if m.underReplicated(b) {
			short = append(short, r.ID)
		}
		if r.Length != b.info.Length || r.Sum != b.info.Sum || r.Wanted != b.wanted || r.Stripe != b.stripe ||
			r.LiveBytes != m.live(r.ID) || !sameNodes(r.Replicas, b.info.Replicas) {
			return fmt.Errorf("blob %+v, in the model %+v with %d live bytes", r, b, m.live(r.ID))
		}
	}
	return errors.Join(compareGarbage(v, garbage), compareUnderReplicated(v, short), m.compareStripes(v))
}

func sameNodes(a, b []fs.NodeID) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

func compareGarbage(v state.View, want []fs.BlobID) error {
	list, err := v.Garbage(fs.BlobID{}, math.MaxInt)
	var got []fs.BlobID
	for _, r := range list {
		got = append(got, r.ID)
	}
	if err != nil || !slices.Equal(got, want) {
		return fmt.Errorf("garbage %v (%w), in the model %v", got, err, want)
	}
	return nil
}

func compareUnderReplicated(v state.View, want []fs.BlobID) error {
	list, err := v.UnderReplicated(fs.BlobID{}, math.MaxInt)
	var got []fs.BlobID
	for _, r := range list {
		got = append(got, r.ID)
	}
	if err != nil || !slices.Equal(got, want) {
		return fmt.Errorf("debt %v (%w), in the model %v", got, err, want)
	}
	return nil
}

func (m *Model) compareCluster(v state.View) error {
	sessions, err := v.Sessions()
	if err != nil {
		return err
	}
	var want []state.SessionRecord
	for _, id := range slices.Sorted(maps.Keys(m.sessions)) {
		s := m.sessions[id]
		now := s.Session
		now.MinReplicas = m.minReplicas()
		want = append(want, state.SessionRecord{Session: now, Owner: s.owner, Mount: s.mount, Done: s.done, Inos: s.inos,
			Absence: s.absence, Suspended: s.suspended, Suspension: s.number, LockedByOthers: s.locked, Locks: s.locks})
	}
	if !reflect.DeepEqual(sessions, want) {
		return fmt.Errorf("sessions %+v, in the model %+v", sessions, want)
	}
	nodes, err := v.NodeRecords()
	if err != nil {
		return err
	}
	var members []state.NodeRecord
	for _, id := range slices.Sorted(maps.Keys(m.nodes)) {
		members = append(members, state.NodeRecord{NodeInfo: m.nodes[id], Storing: m.storing[id]})
	}
	if !slices.Equal(nodes, members) {
		return fmt.Errorf("nodes %+v, in the model %+v", nodes, members)
	}
	if least, err := v.MinReplicas(); err != nil || m.initialized && least != m.minReplicas() {
		return fmt.Errorf("at least %d replicas (%w), in the model %d", least, err, m.minReplicas())
	}
	return cmp.Or(m.compareAccounts(v), m.compareTokens(v), m.compareOutcomes(v))
}

// compareOutcomes compares View.Outcome for every transaction that a live session may have sent.
func (m *Model) compareOutcomes(v state.View) error {
	for _, s := range m.sessions {
		for seq := uint64(1); seq < 64; seq++ {
			want := state.Undecided
			switch r := s.results[seq]; {
			case r != nil && r.Err == fs.CodeOK:
				want = state.Committed
			case r != nil:
				want = state.Aborted
			case seq < s.done:
				want = state.Forgotten
			}
			tx := fs.TxID{Session: s.ID, Seq: seq}
			if got, err := v.Outcome(tx, s.Epoch); err != nil || got != want {
				return fmt.Errorf("outcome of %v: %v (%w), in the model %v", tx, got, err, want)
			}
		}
	}
	return nil
}
