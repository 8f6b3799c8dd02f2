package state

import (
	"cmp"
	"errors"
	"slices"
	"unique"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

// The policy scan of single trees and files. See DESIGN.md, "Tree scans".

const (
	// A tree scan gives up when it has made as many reads as the cluster has inodes and blobs, or holds
	// one in treeScanShare of these in memory. It may always hold treeScanMin.
	treeScanShare = 64
	treeScanMin   = 4096
	// cachedDirsMax is for how many directories of each snapshot it keeps the policy.
	cachedDirsMax = 4096
)

// ErrScanAll means that a PolicyScan must do the work of ScanTreePolicies.
var ErrScanAll = errors.New("the change of policies needs a scan of all files")

// TreeScan is the result of ScanTreePolicies.
type TreeScan struct {
	Commands []*command.SetBlobPolicies // to be applied in this order; the last one has Done
	Held     []fs.Ino                   // files whose blobs need more because of a snapshot
	visited  []visitedBlob
}

type visitedBlob struct {
	id       fs.BlobID
	isShared bool // with files that the scan has not visited
}

// ScanTreePolicies is a PolicyScan of the files whose policies may have changed, and of those in also.
// index is that of the view, in which no quota scan may be running. It ends early if stop returns an
// error.
func (v View) ScanTreePolicies(index uint64, also []fs.Ino, stop func() error) (TreeScan, error) {
	return v.scanTrees(index, 0, also, stop)
}

// scanTrees is ScanTreePolicies without the inodes that were listed up to the Raft index after.
func (v View) scanTrees(index, after uint64, also []fs.Ino, stop func() error) (TreeScan, error) {
	s, err := newTreeScanner(v, stop)
	if err != nil {
		return TreeScan{}, err
	}
	r, err := v.policies()
	for _, ino := range also {
		err = cmp.Or(err, s.enqueue(ino, false))
	}
	err = cmp.Or(err, s.enqueueListed(max(r.Scanned, after)))
	for len(s.todo) > 0 && err == nil {
		next := s.todo[len(s.todo)-1]
		s.todo = s.todo[:len(s.todo)-1]
		if next.isDir {
			err = s.visitDir(next.ino)
		} else {
			err = s.visitFile(next.ino)
		}
	}
	if errors.Is(err, ErrScanAll) && r.Scanned >= r.Raised { // that scan can wait
		return TreeScan{Commands: []*command.SetBlobPolicies{{Began: index, Done: true, Again: true}}}, nil
	}
	if err != nil {
		return TreeScan{}, err
	}
	return s.results(v, index, r.Scanned < r.Lowered)
}

type treeScanner struct {
	now       View // reads through a limitedReader
	replicas  int
	snapshots []record.NumberedSnapshot
	trees     []*treePolicies // of each snapshot, and then of the present
	itemsMax  int             // in seen and blobs together

	todo    []treeItem
	seen    map[treeItem]bool
	orphans map[fs.Ino][]treeItem // by their last directory; nil: not read yet
	blobs   map[fs.BlobID]blobDemand
	order   []fs.BlobID // the keys of blobs
	held    []fs.Ino
}

type treeItem struct {
	ino   fs.Ino
	isDir bool
}

// blobDemand is what the visited extents map of a blob, and the policy that their files want.
type blobDemand struct {
	bytes  uint64
	policy unique.Handle[filePolicy]
}

func newTreeScanner(v View, stop func() error) (*treeScanner, error) {
	var n record.Counters
	_, err1 := record.ReadCounters(v.r, &n)
	config, _, err2 := v.Config()
	snapshots, err3 := record.Snapshots(v.r, 0)
	if err := cmp.Or(err1, err2, err3); err != nil || n.Level < record.LevelTreeScans {
		return nil, cmp.Or(err, ErrScanAll)
	}
	s := &treeScanner{replicas: config.Replicas, snapshots: snapshots, seen: map[treeItem]bool{},
		blobs: map[fs.BlobID]blobDemand{}, itemsMax: max(int((n.Stats.Inodes+n.Stats.Blobs)/treeScanShare), treeScanMin)}
	s.now = NewView(&limitedReader{Reader: v.r, left: s.itemsMax * treeScanShare, stop: stop})
	for k := range snapshots {
		s.trees = append(s.trees, newTreePolicies(inPast(s.now.r, snapshots[k:]), s.now, s.replicas))
	}
	s.trees = append(s.trees, newTreePolicies(s.now, s.now, s.replicas))
	return s, nil
}

// enqueueListed enqueues the inodes that were listed after a Raft index.
func (s *treeScanner) enqueueListed(after uint64) error {
	end := record.PrefixEnd([]byte(record.KeyUnscanned))
	return record.Scan(s.now.r, record.UnscannedKey(after+1, 0), end, func(key, _ []byte) (bool, error) {
		ino, err := record.KeyNumber(key, len(record.KeyUnscanned)+8)
		if fs.Ino(ino) == fs.RootIno {
			return false, ErrScanAll
		}
		// The inode may exist only in snapshots by now, so its type is unknown.
		return true, cmp.Or(err, s.enqueue(fs.Ino(ino), true), s.enqueue(fs.Ino(ino), false))
	})
}

func (s *treeScanner) enqueue(ino fs.Ino, isDir bool) error {
	if item := (treeItem{ino, isDir}); !s.seen[item] {
		s.seen[item], s.todo = true, append(s.todo, item)
	}
	return s.checkMemory()
}

func (s *treeScanner) checkMemory() error {
	if len(s.seen)+len(s.blobs) > s.itemsMax {
		return ErrScanAll
	}
	return nil
}

// eachVersion calls fn once for each stored record of a kind that belongs to an inode, in the history or
// in the present. newest is the index of the last of s.trees that has the record.
func (s *treeScanner) eachVersion(kind byte, ino fs.Ino, fn func(newest int, key, value []byte) error) error {
	prefix := record.Key1(kind, uint64(ino))
	for n := range s.trees {
		from := prefix
		if n < len(s.snapshots) {
			from = record.HistoryKey(s.snapshots[n].ID, prefix)
		}
		err := record.Scan(s.now.r, from, record.PrefixEnd(from), func(key, value []byte) (bool, error) {
			return true, fn(n, key[len(from)-len(prefix):], value)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// visitDir enqueues the entries that a directory has now or in a snapshot, and its orphans.
func (s *treeScanner) visitDir(dir fs.Ino) error {
	err1 := s.eachVersion(record.KeyCookie, dir, func(_ int, _, value []byte) error {
		var e record.Entry
		if err := record.Decode(value, &e); err != nil {
			return err
		}
		return s.enqueue(e.Ino, e.Type == fs.TypeDir)
	})
	d, err2 := record.ReadInode(s.now.r, dir)
	err := cmp.Or(err1, err2)
	if err == nil && d != nil && d.OrphanCount > 0 && s.orphans == nil {
		err = s.readOrphans()
	}
	for _, o := range s.orphans[dir] {
		err = cmp.Or(err, s.enqueue(o.ino, o.isDir))
	}
	return err
}

func (s *treeScanner) readOrphans() error {
	list, err := s.now.Orphans(0, s.itemsMax)
	if err != nil || len(list) == s.itemsMax {
		return cmp.Or(err, ErrScanAll)
	}
	s.orphans = map[fs.Ino][]treeItem{}
	for _, ino := range list {
		i, err := s.now.inode(ino)
		if err != nil {
			return err
		}
		s.orphans[i.ParentDir] = append(s.orphans[i.ParentDir], treeItem{ino, i.IsDir()})
	}
	return nil
}

// visitFile adds the extents that a file has now or in a snapshot to s.blobs.
func (s *treeScanner) visitFile(ino fs.Ino) error {
	var byNames []filePolicy
	var charged filePolicy // by the file's quota tree, which decides in the present
	isHeld := false
	return s.eachVersion(record.KeyExtent, ino, func(newest int, key, value []byte) error {
		e, err := record.DecodeExtent(key, value)
		if err != nil || e.Inline() {
			return err
		}
		isPresent := newest == len(s.snapshots)
		if byNames == nil {
			byNames, err = s.policiesByNames(ino)
		}
		if err == nil && isPresent && charged == (filePolicy{}) { // the present comes last
			charged, err = s.now.policyOfExtents(ino)
		}
		if err != nil {
			return err
		}
		p := charged
		era, _ := record.SplitEra(value)
		for n, snapshot := range s.snapshots {
			if n <= newest && snapshot.ID > era && (!isPresent || byNames[n] != byNames[newest]) {
				p.add(byNames[n], s.replicas)
			}
		}
		differs := s.demand(&e, p)
		if !isHeld && len(s.snapshots) > 0 && (differs || isPresent && p != charged) {
			isHeld, s.held = true, append(s.held, ino)
		}
		return s.checkMemory()
	})
}

// policiesByNames returns treePolicies.of for a file in each of s.trees. It reads each history once.
func (s *treeScanner) policiesByNames(ino fs.Ino) ([]filePolicy, error) {
	list := make([]filePolicy, len(s.trees))
	if len(s.snapshots) == 0 {
		return list, nil // there is nothing to compare the present with
	}
	var i *record.Inode
	for n, t := range slices.Backward(s.trees) {
		key, isRemoved := record.InodeKey(ino), false
		if n < len(s.snapshots) {
			key, isRemoved = record.HistoryKey(s.snapshots[n].ID, key), s.snapshots[n].Removed
		}
		differs, err := record.Has(s.now.r, key)
		if differs {
			i, err = record.ReadInode(t.tree.r, ino)
		}
		if err == nil && i != nil && i.Nlink > 0 && !isRemoved {
			list[n], err = t.ofFile(i)
		}
		if err != nil {
			return nil, err
		}
		if len(t.known) > cachedDirsMax {
			clear(t.known)
			clear(t.dirs)
		}
	}
	return list, nil
}

// demand adds an extent whose file wants p, and reports whether earlier extents of the blob want
// something else.
func (s *treeScanner) demand(e *fs.Extent, p filePolicy) (differs bool) {
	d, found := s.blobs[e.Blob]
	if found {
		differs = p != d.policy.Value()
		p.add(d.policy.Value(), s.replicas)
	} else {
		s.order = append(s.order, e.Blob)
	}
	s.blobs[e.Blob] = blobDemand{d.bytes + e.Len, unique.Make(p)}
	return differs
}

// results compares the blobs with what their files want. A blob gets less than it has only if the scan
// has met all its live bytes. again says that a PolicyScan is due already.
func (s *treeScanner) results(v View, index uint64, again bool) (TreeScan, error) {
	last := &command.SetBlobPolicies{Began: index}
	r := TreeScan{Commands: []*command.SetBlobPolicies{last}, Held: s.held}
	for _, id := range s.order {
		b, _, err := v.BlobRecord(id)
		if err != nil {
			return TreeScan{}, err
		}
		wanted, isShared := s.blobs[id].policy.Value(), s.blobs[id].bytes != b.LiveBytes
		r.visited = append(r.visited, visitedBlob{id, isShared})
		if !wanted.found {
			continue
		}
		p := wanted.Policy
		if wanted.keep || isShared {
			p = p.Join(b.Policy, s.replicas)
		}
		again = again || isShared && p != wanted.Policy
		if p == b.Policy {
			continue
		}
		if len(last.Blobs) == blobPoliciesMax {
			last = &command.SetBlobPolicies{Began: index}
			r.Commands = append(r.Commands, last)
		}
		last.Blobs = append(last.Blobs, command.BlobPolicy{Blob: id, Policy: p})
	}
	last.Done, last.Again = true, again
	return r, nil
}

// limitedReader fails with ErrScanAll after a number of reads.
type limitedReader struct {
	Reader
	left int
	stop func() error
}

func (r *limitedReader) spend() error {
	r.left--
	if r.left < 0 {
		return ErrScanAll
	}
	return r.stop()
}

// Get implements Reader.
func (r *limitedReader) Get(key []byte) ([]byte, error) {
	if err := r.spend(); err != nil {
		return nil, err
	}
	return r.Reader.Get(key)
}

// Scan implements Reader.
func (r *limitedReader) Scan(from, to []byte, fn func(key, value []byte) bool) error {
	if err := r.spend(); err != nil {
		return err
	}
	return record.Scan(r.Reader, from, to, func(key, value []byte) (bool, error) { return fn(key, value), r.spend() })
}
