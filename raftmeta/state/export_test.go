package state

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// AllInos returns all inodes.
func AllInos(r Reader) ([]fs.Ino, error) {
	var list []fs.Ino
	err := record.Each(r, record.KeyInode, nil, func(key, _ []byte) (bool, error) {
		ino, err := record.KeyNumber(key, 1)
		list = append(list, fs.Ino(ino))
		return true, err
	})
	return list, err
}

// MergeInline has inline data merged as in a cluster with this InlineMax, so that the records of
// both can be compared.
func (p *Partial) MergeInline(max int) { p.inlineMax = uint64(max) }

// Differs returns an error if a record differs from the cluster's, apart from Versions and name hints.
func (p *Partial) Differs(cluster Reader) error {
	var bad error
	for ino, i := range p.inodes {
		want, err := record.ReadInode(cluster, ino)
		if err != nil || want == nil {
			return fmt.Errorf("inode %d is not in the cluster: %w", ino, err)
		}
		have := *i
		have.Version, want.Version, want.NameCookie, want.ChangedAfter = 0, 0, 0, 0
		if a, b := record.Encode(&have), record.Encode(want); !bytes.Equal(a, b) {
			return fmt.Errorf("the record of inode %d is %x, in the cluster %x", ino, a, b)
		}
	}
	for dir, n := range p.names {
		for name, d := range n.known {
			key := record.NameKey(dir, name)
			have, err := p.Get(key)
			want, err2 := cluster.Get(key)
			if err := errors.Join(err, err2); err != nil || !bytes.Equal(have, want) {
				return fmt.Errorf("the name %q in directory %d is %+v, in the cluster %x: %w", name, dir, d, want, err)
			}
		}
		if n.order {
			have, _, err := p.Entries(dir)
			want, err2 := record.ReadEntries(cluster, dir, 0, fs.ReaddirMax)
			if err := errors.Join(err, err2); err != nil || !slices.Equal(have, want) {
				return fmt.Errorf("directory %d has the entries %+v, in the cluster %+v: %w", dir, have, want, err)
			}
		}
	}
	refs := map[fs.BlobID]uint64{} // bytes that extents here map, minus what the blobs' records say
	p.ascendRange(onlyKey([]byte(record.KeysFrom)), onlyKey([]byte(record.KeysTo)), func(r packed) bool {
		want, err := cluster.Get(r.key())
		if r.key()[0] == record.KeyParent && want != nil {
			want, err = record.StoredForMount[record.ParentCount](want)
		}
		if err != nil {
			bad = err
			return false
		}
		have := r.value()
		if r.key()[0] == record.KeyBlob && want != nil {
			var a, b BlobRecord
			if err := errors.Join(record.Decode(have, &a), record.Decode(want, &b)); err != nil {
				bad = err
				return false
			}
			refs[a.ID] -= a.LiveBytes
			b.Replicas, b.Wanted, b.LiveBytes, b.Seq, b.Index, b.UnderReplicated, b.Stripe = a.Replicas, 0, a.LiveBytes,
				0, 0, false, fs.BlobID{}
			b.Policy, b.Mapped, b.Misplaced = fs.Policy{}, 0, false
			want = record.Encode(&b)
		}
		if r.key()[0] == record.KeyExtent && want != nil {
			if e, err := record.DecodeExtent(r.key(), have); err == nil && !e.Inline() {
				refs[e.Blob] += e.Len
			}
		}
		if !bytes.Equal(have, want) {
			bad = fmt.Errorf("the record %q is %x, in the cluster %x", r.key(), have, want)
		}
		return bad == nil
	})
	for id, n := range refs {
		if n != 0 && bad == nil {
			bad = fmt.Errorf("blob %v counts %d bytes less than extents map", id, int64(n))
		}
	}
	return bad
}

// Len returns the number of records, including those of names that do not exist.
func (p *Partial) Len() int {
	n := len(p.inodes) + p.tree.Len()
	for _, names := range p.names {
		n += len(names.known)
	}
	return n
}

// DiffInParts returns all of a SnapshotDiff, which it reads in batches and pages of the given sizes.
func (v View) DiffInParts(from, to string, inodes, bytes int) (all []fs.SnapshotChange, _ error) {
	for at := (fs.DiffPosition{}); ; {
		list, next, err := v.diffPage(from, to, at, diffLimits{inodes, bytes})
		all, at = append(all, list...), next
		if err != nil || at == (fs.DiffPosition{}) {
			return all, err
		}
	}
}

// EachBackupRecordInWindows is EachBackupRecord with memory for so many inodes and blobs.
func (v View) EachBackupRecordInWindows(window int, snapshot string, fn func(key, value []byte) error) error {
	return v.eachBackupRecord(window, snapshot, func() error { return nil }, fn)
}

// Records returns all that the view reads.
func (v View) Records() Reader { return v.r }
