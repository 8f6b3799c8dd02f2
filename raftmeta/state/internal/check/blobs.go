package check

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// blobPart is a part of the blob table: the blobs with ids above past, up to last.
type blobPart struct {
	past, last fs.BlobID
	blobs      map[fs.BlobID]*blobCount
}

// blobCount is a blob, and what Check has found about it in other records.
type blobCount struct {
	record.BlobRecord
	live            uint64 // bytes that extents map
	garbage         bool
	underReplicated bool
	misplaced       bool
}

func (a *audit) checkBlobs() error {
	mapped, err := a.checkMappings()
	if err != nil {
		return err
	}
	for past := (fs.BlobID{}); ; {
		p, more, err := a.loadBlobs(past)
		if err == nil {
			found := *mapped.of(record.After(record.BlobKey(record.KeyBlob, past)))
			err = errors.Join(a.countLive(p, found), a.readBlobFlags(p), a.checkReplicaIndex(p))
		}
		if err != nil {
			return err
		}
		for _, b := range p.blobs {
			if err := a.checkBlob(b); err != nil {
				return err
			}
		}
		a.advance(len(p.blobs))
		if !more {
			return nil
		}
		past = p.last
	}
}

// loadBlobs reads the part of the blob table after past. more says that it is not the last one.
func (a *audit) loadBlobs(past fs.BlobID) (p *blobPart, more bool, err error) {
	p = &blobPart{past: past, blobs: map[fs.BlobID]*blobCount{}}
	err = record.Each(a.r, record.KeyBlob, record.BlobKey(record.KeyBlob, past), func(key, value []byte) (bool, error) {
		b := &blobCount{}
		if err := record.Decode(value, &b.BlobRecord); err != nil {
			return false, err
		}
		id, err := record.KeyBlobID(key)
		if b.ID != id {
			a.fault("the record of blob %v is for blob %v", id, b.ID)
		}
		p.blobs[id], p.last = b, id
		return len(p.blobs) < a.part, err
	})
	if more = len(p.blobs) == a.part; !more {
		p.last = fs.BlobID{Session: math.MaxUint64, Counter: math.MaxUint64}
	}
	return p, more, err
}

func (a *audit) readBlobFlags(p *blobPart) (err error) {
	for _, kind := range []byte{record.KeyGarbage, record.KeyUnderReplicated, record.KeyMisplaced} {
		if err == nil {
			from, to := record.After(record.BlobKey(kind, p.past)), record.PrefixEnd(record.BlobKey(kind, p.last))
			err = a.scan(from, to, func(key, value []byte) error { return a.blobFlag(p, key, value) })
		}
	}
	return err
}

// eachMapping calls fn for all extents that are in blobs. past says that one is in the history.
func (a *audit) eachMapping(fn func(key []byte, e fs.Extent, past bool) error) error {
	visit := func(key, value []byte) error {
		past := key[0] == record.KeyHistory
		if past {
			if len(key) < 10 || key[9] != record.KeyExtent {
				return nil
			}
			key = key[9:]
		}
		e, err := record.DecodeExtent(key, value)
		if err != nil || e.Inline() {
			return err
		}
		return fn(key, e, past)
	}
	return cmp.Or(a.scanAll(record.KeyExtent, visit), a.scanAll(record.KeyHistory, visit))
}

// checkMappings checks each extent against its blob, and returns the fingerprints of the mapped bytes.
func (a *audit) checkMappings() (*fingerprints, error) {
	f, err := a.newFingerprints(record.KeyBlob)
	if err != nil {
		return nil, err
	}
	var b record.BlobRecord // neighbours often share it
	return f, a.eachMapping(func(key []byte, e fs.Extent, past bool) error {
		blobKey := record.BlobKey(record.KeyBlob, e.Blob)
		*f.of(blobKey) += e.Len * hashBlob(e.Blob)
		if b.ID != e.Blob {
			b = record.BlobRecord{}
			if _, err := record.Get(a.r, blobKey, &b); err != nil {
				return err
			}
		}
		if e.BlobOff+e.Len > uint64(b.Length) {
			a.fault("the extent with key %x refers to offset %d of blob %v: %+v", key, e.BlobOff, e.Blob, b)
		}
		if past {
			a.historyBytes += e.Len
			return nil
		}
		return a.checkCovered(&b, key)
	})
}

// countLive finds the bytes that extents map of the blobs of a part. found is their fingerprint.
func (a *audit) countLive(p *blobPart, found uint64) error {
	var claimed uint64
	for id, b := range p.blobs {
		claimed += b.LiveBytes * hashBlob(id)
	}
	if !a.needsRecount(claimed, found) {
		for _, b := range p.blobs {
			b.live = b.LiveBytes
		}
		return nil
	}
	return a.eachMapping(func(_ []byte, e fs.Extent, _ bool) error {
		if b := p.blobs[e.Blob]; b != nil {
			b.live += e.Len
		}
		return nil
	})
}

// blobFlag reads a record that lists a blob as garbage, under-replicated or misplaced.
func (a *audit) blobFlag(p *blobPart, key, value []byte) error {
	id, err := record.KeyBlobID(key)
	if err != nil {
		return err
	}
	b := p.blobs[id]
	if b == nil {
		a.fault("blob %v has a key of kind %c, but is missing", id, key[0])
		return nil
	}
	switch key[0] {
	case record.KeyGarbage:
		b.garbage = true
		a.found.Garbage++
		return record.Decode(value, &record.Garbage{})
	case record.KeyMisplaced:
		b.misplaced = true
	default:
		b.underReplicated = true
		a.found.UnderReplicated++
	}
	return record.Decode(value, &record.Empty{})
}

func (a *audit) checkBlob(b *blobCount) error {
	a.found.Blobs++
	a.found.BlobBytes += uint64(b.Length)
	a.found.LiveBytes += b.live
	if b.YoungKey() != nil {
		a.young++
	}
	if a.needsUncodedKey(&b.BlobRecord) {
		a.uncoded++
	}
	a.found.CodedBytes += b.CodedBytes()
	a.foundWaste.Add(record.WasteOf(&b.BlobRecord))
	if b.LiveBytes != b.live || b.garbage == b.Needed() {
		a.fault("blob %v: extents map %d bytes, garbage key %v: %+v", b.ID, b.live, b.garbage, b.BlobRecord)
	}
	if err := a.checkMembership(&b.BlobRecord); err != nil {
		return err
	}
	count := 0
	for _, id := range b.Replicas {
		n := a.nodes[id]
		if n.Listed() {
			return nil // the blob still has to be changed, because the node was removed
		}
		if !n.Removed {
			count++
		}
	}
	short := b.Needed() && count < b.Wanted
	if b.underReplicated != short || b.BlobRecord.UnderReplicated != short {
		a.fault("blob %v: %d replicas on members, under-replicated key %v: %+v", b.ID, count, b.underReplicated, b.BlobRecord)
	}
	a.checkPlacement(b, count)
	if len(b.Replicas) == 0 && b.LiveBytes > 0 && !b.InStripe() || count > 0 && count < len(b.Replicas) || repeats(b.Replicas) {
		a.fault("blob %v: %d replicas on members, listed are %v", b.ID, count, b.Replicas)
	}
	return nil
}

func repeats[T comparable](list []T) bool {
	for i := range list {
		if slices.Contains(list[:i], list[i]) {
			return true
		}
	}
	return false
}

func (a *audit) checkStripes() error { return a.scanAll(record.KeyStripe, decoded(a.stripe)) }

func (a *audit) stripe(key []byte, s *record.StripeRecord) error {
	if id, err := record.KeyBlobID(key); err != nil || id != s.ID() {
		a.fault("the record of stripe %v is for stripe %v", id, s.ID())
	}
	used, class := map[fs.NodeID]bool{}, ""
	for i, id := range s.Blobs {
		var b record.BlobRecord
		if _, err := record.Get(a.r, record.BlobKey(record.KeyBlob, id), &b); err != nil {
			return err
		}
		if b.Stripe != s.ID() || i >= s.Data && b.LiveBytes > 0 {
			a.fault("blob %d of stripe %v: %+v", i, s.ID(), b)
		}
		if class = record.ParityClass(class, &b); i >= s.Data && b.Class() != class {
			a.fault("the parity of stripe %v has class %q, but its data wants %q", s.ID(), b.Class(), class)
		}
		for _, node := range b.Replicas {
			if used[node] && !s.Dissolving {
				a.fault("node %s has two blobs of stripe %v", node, s.ID())
			}
			used[node] = true
		}
	}
	return nil
}

// checkMembership examines the stripe to which a blob refers.
func (a *audit) checkMembership(b *record.BlobRecord) error {
	if !b.InStripe() {
		return nil
	}
	var s record.StripeRecord
	if _, err := record.Get(a.r, record.BlobKey(record.KeyStripe, b.Stripe), &s); err != nil {
		return err
	}
	if !slices.Contains(s.Blobs, b.ID) {
		a.fault("blob %v refers to stripe %v, which does not contain it", b.ID, b.Stripe)
	}
	if b.Wanted != 1 && (b.LiveBytes == 0 || !s.Dissolving) {
		a.fault("blob %v of stripe %v wants %d replicas", b.ID, b.Stripe, b.Wanted)
	}
	return nil
}

// checkCovered checks that a blob has at least the policy of a file that maps it, unless a policy scan
// still has to see to that.
func (a *audit) checkCovered(b *record.BlobRecord, key []byte) error {
	if b.ID.IsZero() || !a.policies.Matter() || a.policies.Scanned < a.policies.Raised {
		return nil
	}
	ino, err := record.KeyNumber(key, 1)
	if err == nil && a.ino != fs.Ino(ino) {
		a.ino = fs.Ino(ino)
		if a.filePolicy, err = record.PolicyOf(a.r, a.ino); errors.Is(err, fs.ErrNotExist) {
			a.ino = 0
			return nil // it is in the trash, or checkInodes has reported it
		}
	}
	if err == nil && b.Policy.Join(a.filePolicy, a.config.Replicas) != b.Policy {
		a.fault("inode %d wants the policy %+v, but its blob %v has %+v", ino, a.filePolicy, b.ID, b.Policy)
	}
	return err
}

// checkPlacement checks how many replicas a blob wants by its policy, and whether it is listed as
// misplaced. replicas is the number of those on members.
func (a *audit) checkPlacement(b *blobCount, replicas int) {
	if n := b.Policy.Replicas; n > 0 && b.Wanted != n && b.LiveBytes > 0 && !b.InStripe() || b.Policy.Validate() != nil ||
		b.Policy != b.Policy.Resolved() || b.Old && b.Policy.OldAfter == 0 {
		a.fault("blob %v does not want what its policy says: %+v", b.ID, b.BlobRecord)
	}
	surplus := b.Needed() && !b.InStripe() && replicas > b.Wanted
	if b.misplaced != b.BlobRecord.Misplaced || surplus && !b.misplaced && !b.Policy.IsZero() ||
		b.misplaced && !surplus && b.Policy.Zones() == nil && b.Class() == "" {
		a.fault("blob %v: %d replicas on members, misplaced key %v: %+v", b.ID, replicas, b.misplaced, b.BlobRecord)
	}
}

// checkPolicies counts the trees that have a policy.
func (a *audit) checkPolicies() {
	trees := uint64(0)
	for key, b := range a.accounts {
		if !b.Policy.IsZero() {
			trees++
		}
		if b.Policy.Validate() != nil || key[0] == record.KeyUser && !b.Policy.IsZero() ||
			b.NoQuota && b.Limits != (fs.Limits{}) {
			a.fault("account %q has an invalid policy: %+v", key, b)
		}
	}
	if trees != a.policies.Trees {
		a.fault("%d trees have a policy, but the record says %+v", trees, a.policies)
	}
}
