package state

import (
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

const (
	// policyScanPart is how many blobs a PolicyScan holds in memory at once. That takes about 30 MiB.
	policyScanPart = 1 << 18
	// blobPoliciesMax bounds how many blobs one command.SetBlobPolicies changes.
	blobPoliciesMax = 1024
)

// PolicyScan finds the blobs whose policies are not those of the files that map them, now or in
// a snapshot. It examines the blob table in parts, and reads all extents for each part. The leader
// makes a PolicyScan in small steps, while the state changes.
type PolicyScan struct {
	began uint64 // Raft index
	part  int

	past    fs.BlobID // this part has the blobs after it
	last    fs.BlobID
	wanted  map[fs.BlobID]*filePolicy // the blobs of this part
	more    bool                      // there are blobs after this part
	phase   scanPhase
	extent  []byte    // the last extent that was read
	written fs.BlobID // the last blob that was compared

	// The inode whose extents are being read.
	ino    fs.Ino
	policy fs.Policy

	history         historyCursor
	heldBySnapshots bool
}

// filePolicy joins the policies of the files that map a blob.
type filePolicy struct {
	fs.Policy
	found bool // a file maps the blob, and Policy is valid
	keep  bool // the policy of a file is unknown, so the blob must not get less than it has
}

// add joins the policy of another file.
func (w *filePolicy) add(other filePolicy, replicas int) {
	w.keep = w.keep || other.keep
	switch {
	case other.found && w.found:
		w.Policy = w.Join(other.Policy, replicas)
	case other.found:
		w.Policy, w.found = other.Policy, true
	}
}

type scanPhase int

const (
	scanBlobs scanPhase = iota
	scanFiles
	scanHistory
	scanResults
)

// NewPolicyScan returns a scan that begins with the state at a Raft index. part is how many blobs it
// examines at a time; 0 means the default.
func NewPolicyScan(began uint64, part int) *PolicyScan {
	if part == 0 {
		part = policyScanPart
	}
	return &PolicyScan{began: began, part: part, wanted: map[fs.BlobID]*filePolicy{}}
}

// Next looks at up to limit records. It returns a command if there are results. The scan is complete
// when a command with Done has been applied.
func (s *PolicyScan) Next(v View, limit int) (*command.SetBlobPolicies, error) {
	config, _, err := v.Config()
	if err != nil {
		return nil, err
	}
	switch s.phase {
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
	limit = min(limit, s.part-len(s.wanted))
	n := 0
	err := record.Each(v.r, record.KeyBlob, record.BlobKey(record.KeyBlob, s.last), func(key, _ []byte) (bool, error) {
		id, err := record.KeyBlobID(key)
		s.wanted[id], s.last = &filePolicy{}, id
		n++
		return n < limit, err
	})
	if s.more = n == limit; !s.more || len(s.wanted) == s.part {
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
		w := s.wanted[e.Blob]
		if e.Inline() || w == nil {
			return n < limit, nil
		}
		ino, err := record.KeyNumber(key, 1)
		if err == nil && fs.Ino(ino) != s.ino {
			s.ino = fs.Ino(ino)
			s.policy, err = record.PolicyOf(v.r, s.ino)
		}
		w.add(filePolicy{Policy: s.policy, found: true}, replicas)
		return n < limit, err
	})
	// The inode may go to another tree before the next step.
	if s.ino = 0; n < limit {
		s.phase, s.history = scanHistory, historyCursor{snapshot: fs.SnapshotIDMax}
	}
	return err
}

// results returns the next blobs whose policies have to be changed. Blobs that no file maps, such
// as parity, keep theirs.
func (s *PolicyScan) results(v View, limit, replicas int) (*command.SetBlobPolicies, error) {
	m, n := &command.SetBlobPolicies{Began: s.began}, 0
	err := record.Each(v.r, record.KeyBlob, record.BlobKey(record.KeyBlob, s.written), func(key, value []byte) (bool, error) {
		id, err := record.KeyBlobID(key)
		if err != nil || s.last.Less(id) {
			return false, err
		}
		n++
		s.written = id
		if w := s.wanted[id]; w != nil && w.found {
			b, err := DecodeBlob(value)
			if err != nil {
				return false, err
			}
			if w.keep {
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
		m.Done = !s.more
		s.phase, s.past = scanBlobs, s.last
		clear(s.wanted)
	}
	if len(m.Blobs) == 0 && !m.Done {
		return nil, nil
	}
	return m, nil
}

// PolicyScanDue reports whether policies have changed since the last complete PolicyScan began. If
// only lowered is true, the scan is not urgent: some blobs have more replicas than necessary. A scan
// cannot begin before the quota scan has ended.
func (v clusterView) PolicyScanDue() (raised, lowered bool, err error) {
	r, err := v.policies()
	if err != nil || r.Scanned >= max(r.Raised, r.Lowered) {
		return false, false, err
	}
	busy, err := v.QuotaScanning()
	return !busy && r.Scanned < r.Raised, !busy, err
}

func (v clusterView) policies() (r record.Policies, err error) {
	_, err = record.Get(v.r, []byte(record.KeyPolicies), &r)
	return r, err
}

// HasPolicies reports whether any directory or blob may have a policy.
func (v clusterView) HasPolicies() (bool, error) {
	r, err := v.policies()
	return r.Matter(), err
}

// Placed returns the Raft index at which a policy scan has last changed in which zones blobs may be.
// settled says that no scan is due that may change more.
func (v clusterView) Placed() (index uint64, settled bool, err error) {
	r, err := v.policies()
	return r.Placed, r.Scanned >= max(r.Raised, r.Lowered), err
}

// CompressChanged returns the Raft index at which policies have last changed whether nodes should
// compress blobs that they had already; 0: no policy has ever said anything about that.
func (v clusterView) CompressChanged() (uint64, error) {
	r, err := v.policies()
	return r.Compressed, err
}

// Misplaced returns at most limit blobs with ids above past that have more replicas than they want,
// or replicas in other zones than their policies name.
func (v clusterView) Misplaced(past fs.BlobID, limit int) ([]BlobRecord, error) {
	var list []BlobRecord
	err := v.listedBlobs(record.KeyMisplaced, past, limit, func(info fs.BlobInfo, _ []byte) error {
		b, _, err := v.BlobRecord(info.ID)
		list = append(list, b)
		return err
	})
	return list, err
}
