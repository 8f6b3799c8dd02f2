package state

import (
	"cmp"
	"math"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

const (
	// A PolicyScan holds one part of the blob table in memory, with 20 bytes for each blob. A part has
	// policyScanPart blobs, or so many that there are policyScanParts.
	policyScanPart  = 1 << 20
	policyScanParts = 8
	// blobPoliciesMax bounds how many blobs one command.SetBlobPolicies changes.
	blobPoliciesMax = 1024
)

// PolicyScan finds the blobs whose policies are not those of the files that map them, now or in
// a snapshot. It examines the blob table in a few parts, and reads all extents for each part. The leader
// makes a PolicyScan in small steps, while the state changes.
type PolicyScan struct {
	began uint64 // Raft index
	part  int
	// revised is the Raft index up to which the results take changes of policies into account.
	revised uint64

	past    fs.BlobID // this part has the blobs after it
	last    fs.BlobID
	wanted  wantedPolicies // the blobs of this part
	more    bool           // there are blobs after this part
	phase   scanPhase
	extent  []byte    // the last extent that was read
	written fs.BlobID // the last blob that was compared
	sent    fs.BlobID // written, before the last results

	// The inode whose extents are being read.
	ino    fs.Ino
	policy filePolicy

	history         historyCursor
	heldBySnapshots bool
}

// filePolicy joins the policies of the files that map a blob.
type filePolicy struct {
	fs.Policy
	found bool // a file maps the blob, and Policy is valid
	keep  bool // the policy of a file is unknown, so the blob must not get less than it has
	exact bool // a later tree scan has met all files of the blob, so it stays as it is
}

func (w *filePolicy) add(other filePolicy, replicas int) {
	w.keep, w.exact = w.keep || other.keep, w.exact || other.exact
	switch {
	case other.found && w.found:
		w.Policy = w.Join(other.Policy, replicas)
	case other.found:
		w.Policy, w.found = other.Policy, true
	}
}

// wantedPolicies is a compact map from blobs to policies, of which there are few different ones.
type wantedPolicies struct {
	blobs    []fs.BlobID // sorted
	numbers  []uint32    // for each blob: its index in policies, plus 1; 0: no file maps it
	policies []filePolicy
	numberOf map[filePolicy]uint32
}

// find returns the index of a blob.
func (w *wantedPolicies) find(id fs.BlobID) (at int, found bool) {
	return slices.BinarySearchFunc(w.blobs, id, fs.BlobID.Compare)
}

func (w *wantedPolicies) get(at int) filePolicy {
	if w.numbers[at] == 0 {
		return filePolicy{}
	}
	return w.policies[w.numbers[at]-1]
}

func (w *wantedPolicies) join(at int, other filePolicy, replicas int) {
	p := w.get(at)
	p.add(other, replicas)
	if w.numberOf[p] == 0 {
		w.policies = append(w.policies, p)
		w.numberOf[p] = uint32(len(w.policies))
	}
	w.numbers[at] = w.numberOf[p]
}

type scanPhase int

const (
	scanBlobs scanPhase = iota
	scanFiles
	scanHistory
	scanResults
	scanPartEnded
)

// NewPolicyScan returns a scan that begins with the state at a Raft index. part is how many blobs it
// examines at a time at least; 0 means the default.
func NewPolicyScan(began uint64, part int) *PolicyScan {
	return &PolicyScan{began: began, revised: began, part: cmp.Or(part, policyScanPart),
		wanted: wantedPolicies{numberOf: map[filePolicy]uint32{}}}
}

// IsStale reports whether a policy has changed since the scan began or was revised, so that its
// results would be refused.
func (s *PolicyScan) IsStale(v View) (bool, error) {
	r, err := v.policies()
	return s.revised < r.Raised, err
}

// ScanChanges is ScanTreePolicies for the changes that have made the scan stale. The caller applies the
// commands, and then calls Revise. After ErrScanAll, a new PolicyScan must begin.
func (s *PolicyScan) ScanChanges(v View, index uint64, isUrgent bool, stop func() error) (TreeScan, error) {
	t, err := v.scanTrees(index, s.revised, nil, stop)
	if err == nil { // if this scan is urgent, other blobs still lack their policies
		last := t.Commands[len(t.Commands)-1]
		last.Done, last.Again = !isUrgent, !isUrgent
	}
	return t, err
}

// Revise lets a stale scan go on. It may have read old policies for the blobs that t has visited, so it
// lowers none of these.
func (s *PolicyScan) Revise(t TreeScan) {
	s.revised = t.Commands[0].Began
	if s.phase == scanBlobs { // no policy has been read for this part
		return
	}
	for _, b := range t.visited {
		if at, found := s.wanted.find(b.id); found {
			s.wanted.join(at, filePolicy{keep: true, exact: !b.isShared}, 0)
		}
	}
}

// Repeat makes Next compute its last results again, after they were refused.
func (s *PolicyScan) Repeat() { s.phase, s.written = scanResults, s.sent }

// Next looks at up to limit records. It returns a command if there are results. The scan is complete
// when a command with Done has been applied.
func (s *PolicyScan) Next(v View, limit int) (*command.SetBlobPolicies, error) {
	config, _, err := v.Config()
	if err != nil {
		return nil, err
	}
	switch s.phase {
	case scanPartEnded:
		s.phase, s.past, s.wanted.blobs = scanBlobs, s.last, s.wanted.blobs[:0]
		fallthrough
	case scanBlobs:
		return nil, s.readBlobs(v, limit)
	case scanFiles:
		return nil, s.readExtents(v, limit, config.Replicas)
	case scanHistory:
		return nil, s.readHistory(v, limit, config.Replicas)
	}
	return s.results(v, min(limit, blobPoliciesMax), config.Replicas)
}

func (s *PolicyScan) readBlobs(v View, limit int) error {
	stats, err := v.Stats()
	if err != nil {
		return err
	}
	s.part = max(s.part, int(stats.Blobs/policyScanParts)+1)
	limit = min(limit, s.part-len(s.wanted.blobs))
	n := 0
	err = record.Each(v.r, record.KeyBlob, record.BlobKey(record.KeyBlob, s.last), func(key, _ []byte) (bool, error) {
		id, err := record.KeyBlobID(key)
		s.wanted.blobs, s.last = append(s.wanted.blobs, id), id
		n++
		return n < limit, err
	})
	if s.more = n == limit; !s.more || len(s.wanted.blobs) == s.part {
		s.wanted.numbers = make([]uint32, len(s.wanted.blobs))
		s.phase, s.extent, s.ino = scanFiles, []byte{record.KeyExtent}, 0
	}
	return err
}

func (s *PolicyScan) readExtents(v View, limit, replicas int) error {
	n := 0
	err := record.Each(v.r, record.KeyExtent, s.extent, func(key, value []byte) (bool, error) {
		n++
		s.extent = append(s.extent[:0], key...)
		e, err := record.DecodeExtent(key, value)
		if err != nil {
			return false, err
		}
		at, found := s.wanted.find(e.Blob)
		if !found {
			return n < limit, nil
		}
		ino, err := record.KeyNumber(key, 1)
		if err == nil && fs.Ino(ino) != s.ino {
			s.ino = fs.Ino(ino)
			s.policy, err = v.policyOfExtents(s.ino)
		}
		s.wanted.join(at, s.policy, replicas)
		return n < limit, err
	})
	// The inode may go to another tree before the next step.
	if s.ino = 0; n < limit {
		s.phase, s.history = scanHistory, historyCursor{snapshot: math.MaxUint32}
	}
	return err
}

// results returns the next blobs whose policies have to be changed. Blobs that no file maps, such
// as parity, keep theirs.
func (s *PolicyScan) results(v View, limit, replicas int) (*command.SetBlobPolicies, error) {
	m, n := &command.SetBlobPolicies{Began: s.revised}, 0
	isRevised := s.revised != s.began
	s.sent = s.written
	err := record.Each(v.r, record.KeyBlob, record.BlobKey(record.KeyBlob, s.written), func(key, value []byte) (bool, error) {
		id, err := record.KeyBlobID(key)
		if err != nil || s.last.Less(id) {
			return false, err
		}
		n++
		s.written = id
		if at, ok := s.wanted.find(id); ok && s.wanted.get(at).found && !s.wanted.get(at).exact {
			w := s.wanted.get(at)
			b, err := DecodeBlob(value)
			if err != nil {
				return false, err
			}
			// The command itself protects only the blobs that were mapped after its Began.
			if w.keep || isRevised && max(b.Index, b.Mapped) > s.began {
				w.Policy = w.Join(b.Policy, replicas)
			}
			if b.Policy != w.Policy {
				m.Blobs = append(m.Blobs, command.BlobPolicy{Blob: id, Policy: w.Policy})
			}
		}
		return n < limit, nil
	})
	if err != nil {
		return nil, err
	}
	if n < limit { // the part is complete
		m.Done, m.Again, s.phase = !s.more, !s.more && isRevised, scanPartEnded
	}
	if len(m.Blobs) == 0 && !m.Done {
		return nil, nil
	}
	return m, nil
}
