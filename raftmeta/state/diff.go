package state

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"dfs/fs"
	"dfs/raftmeta/state/internal/delta"
	"dfs/raftmeta/state/internal/record"
)

const (
	diffBytesMax = 6 << 20 // in one reply, which must fit into a message
	changeBytes  = 16      // of a change in a message, besides its path
	diffWindow   = 4096    // names of one directory that are compared at once
	diffBatch    = 1 << 16 // changed inodes that one call looks at
)

// diffLimits bounds one call.
type diffLimits struct{ inodes, bytes int }

// SnapshotDiff returns what differs between two snapshots, from a position on, and the position at which
// to go on; it is zero at the end. to is "" for the present. What was removed or added with a directory is
// not listed. ErrNotExist: there is no such snapshot.
//
// It goes through the inodes whose records the history has, in batches by number. Each difference
// belongs to one batch: a new, removed or replaced name to that of its directory, and a change in place
// to that of its inode. A call ends with its batch at the latest, so it may return no changes.
func (v View) SnapshotDiff(from, to string, at fs.DiffPosition) (changes []fs.SnapshotChange, next fs.DiffPosition, err error) {
	return v.diffPage(from, to, at, diffLimits{diffBatch, diffBytesMax})
}

func (v View) diffPage(from, to string, at fs.DiffPosition,
	limits diffLimits) (_ []fs.SnapshotChange, none fs.DiffPosition, _ error) {
	d, err1 := v.newDiff(from, to, limits.bytes)
	b, past, err2 := parsePosition(at)
	level, err3 := v.Level()
	err := cmp.Or(err1, err2, err3)
	if err != nil {
		return nil, none, err
	}
	if at.Dir != 0 || level < record.LevelDiffBatches { // a batch that has begun keeps its end
		limits.inodes = math.MaxInt
	}
	if d.changes.Inodes, err = b.changedInodes(v.r, d.changes.Eras, limits.inodes); err != nil {
		return nil, none, err
	}
	dirs, err := d.directories()
	if err != nil {
		return nil, none, err
	}
	for _, dir := range slices.Sorted(maps.Keys(dirs)) {
		if dir < at.Dir {
			continue
		}
		if dir > at.Dir {
			past = ""
		}
		if past, err = d.compare(dir, dirs[dir], past); err != nil {
			return nil, none, fmt.Errorf("compare directory %d: %w", dir, err)
		}
		if past != "" {
			return d.found, b.position(dir, past), nil
		}
	}
	return d.found, batch{first: b.end}.position(0, ""), nil // zero after the last batch
}

func (v View) newDiff(from, to string, bytes int) (*diff, error) {
	all, err := record.Snapshots(v.r, 0)
	if err != nil {
		return nil, err
	}
	older, err := findSnapshot(all, from)
	if err != nil {
		return nil, err
	}
	after, newer := v, len(all)
	if to != "" {
		if newer, err = findSnapshot(all, to); err != nil {
			return nil, err
		}
		after = inPast(v.r, all[newer:])
	}
	if newer < older {
		return nil, fmt.Errorf("snapshot %q is older than %q: %w", to, from, fs.ErrInvalid)
	}
	return &diff{before: inPast(v.r, all[older:]), after: after, bytesLeft: bytes,
		changes: delta.Changes{History: v.r, Eras: all[older:newer]}}, nil
}

func findSnapshot(all []record.NumberedSnapshot, name string) (int, error) {
	at := slices.IndexFunc(all, func(s record.NumberedSnapshot) bool { return s.Name == name && !s.Removed })
	if at < 0 {
		return 0, fmt.Errorf("snapshot %q: %w", name, fs.ErrNotExist)
	}
	return at, nil
}

type diff struct {
	before, after View
	changes       delta.Changes // with the inodes of one batch
	found         []fs.SnapshotChange
	bytesLeft     int // in the reply
}

// candidates are the names in a directory that may differ.
type candidates struct {
	names []string
	all   bool
}

// directories returns the directories in which there may be a difference, with the old names of the
// changed inodes.
func (d *diff) directories() (map[fs.Ino]candidates, error) {
	dirs := map[fs.Ino]candidates{}
	for ino := range d.changes.Inodes {
		i, err := record.ReadInode(d.before.r, ino)
		if err != nil {
			return nil, err
		}
		if i == nil || i.Nlink == 0 { // its names are new
			continue
		}
		if _, listed := dirs[ino]; i.IsDir() && !listed {
			dirs[ino] = candidates{}
		}
		parents, err := d.before.ancestry().Parents(i, math.MaxInt)
		if err != nil {
			return nil, err
		}
		for _, dir := range parents {
			names, isComplete, err := i.HintedNames(d.before.r, dir)
			if err != nil {
				return nil, err
			}
			if dirs[dir].all || !isComplete {
				dirs[dir] = candidates{all: true}
			} else {
				dirs[dir] = candidates{names: append(dirs[dir].names, names...)}
			}
		}
	}
	return dirs, nil
}

// compare adds the differences in one directory, among the names after past. It returns the name at which it has stopped
// because there are many, or "" at the end.
func (d *diff) compare(dir fs.Ino, c candidates, past string) (string, error) {
	for _, v := range []View{d.before, d.after} {
		if i, err := record.ReadInode(v.r, dir); err != nil || i == nil || i.Nlink == 0 {
			return "", err // the change is listed in the directory above
		}
	}
	path, err := d.after.Path(dir)
	if errors.Is(err, fs.ErrNotExist) { // a directory above it was removed with all its files, or is a stage
		return "", nil
	}
	if err != nil {
		return "", err
	}
	if d.changes.Inodes[dir] && !c.all {
		names, known, err := d.changes.Names(d.before.r, d.after.r, dir)
		if err != nil {
			return "", err
		}
		c = candidates{names: append(c.names, names...), all: !known}
	}
	if c.all {
		return d.compareAll(dir, path, past)
	}
	slices.Sort(c.names)
	names := slices.DeleteFunc(slices.Compact(c.names), func(name string) bool { return name <= past })
	old, err1 := d.before.dentries(dir, names)
	now, err2 := d.after.dentries(dir, names)
	if err := cmp.Or(err1, err2); err != nil {
		return "", err
	}
	return d.merge(dir, path, old, now)
}

// compareAll is compare by a scan of the directory.
func (d *diff) compareAll(dir fs.Ino, path, past string) (string, error) {
	for more := true; more; {
		old, last, full, err := d.before.window(dir, past, "")
		if err != nil {
			return "", err
		}
		to := ""
		if full {
			to = last
		}
		now, end, cut, err := d.after.window(dir, past, to)
		if err != nil {
			return "", err
		}
		if cut { // it has more names than the other one up to there
			old, last = slices.DeleteFunc(old, func(e named) bool { return e.name > end }), end
		}
		stoppedAt, err := d.merge(dir, path, old, now)
		if err != nil || stoppedAt != "" {
			return stoppedAt, err
		}
		past, more = last, full || cut
	}
	return "", nil
}

type named struct {
	name string
	record.Dentry
}

// dentries returns those of some names that a directory has.
func (v View) dentries(dir fs.Ino, names []string) (list []named, _ error) {
	for _, name := range names {
		e := named{name: name}
		found, err := record.Get(v.r, record.NameKey(dir, name), &e.Dentry)
		if err != nil {
			return nil, err
		}
		if found {
			list = append(list, e)
		}
	}
	return list, nil
}

// window returns at most diffWindow names of a directory behind past, in order, up to the name to unless
// that is "". last is the last of them, and full says that there may be more.
func (v View) window(dir fs.Ino, past, to string) (list []named, last string, full bool, err error) {
	from, end := record.After(record.NameKey(dir, past)), record.PrefixEnd(record.Key1(record.KeyName, uint64(dir)))
	if to != "" {
		end = record.After(record.NameKey(dir, to))
	}
	err = record.Scan(v.r, from, end, func(key, value []byte) (bool, error) {
		e := named{name: string(key[9:])}
		err := record.Decode(value, &e.Dentry)
		list, last = append(list, e), e.name
		full = len(list) == diffWindow
		return !full, err
	})
	return list, last, full, err
}

// merge compares two lists of names, which are in order. It stops when the reply is full, and then returns
// the last name in it.
func (d *diff) merge(dir fs.Ino, dirPath string, old, now []named) (stoppedAt string, _ error) {
	add := func(kind fs.DiffKind, e *named) {
		path := strings.TrimSuffix(dirPath, "/") + "/" + e.name
		d.found = append(d.found, fs.SnapshotChange{Kind: kind, Type: e.Type, Path: path})
		d.bytesLeft -= changeBytes + len(path)
		if d.bytesLeft <= 0 {
			stoppedAt = e.name
		}
	}
	addName := func(kind fs.DiffKind, e *named) {
		if d.changes.Inodes[dir] { // else it belongs to another batch
			add(kind, e)
		}
	}
	for len(old)+len(now) > 0 && stoppedAt == "" {
		switch {
		case len(now) == 0 || len(old) > 0 && old[0].name < now[0].name:
			addName(fs.DiffRemoved, &old[0])
			old = old[1:]
		case len(old) == 0 || old[0].name > now[0].name:
			addName(fs.DiffAdded, &now[0])
			now = now[1:]
		case old[0].Ino != now[0].Ino:
			addName(fs.DiffChanged, &now[0])
			old, now = old[1:], now[1:]
		default:
			differs, err := d.differs(now[0].Ino)
			if err != nil {
				return "", err
			}
			if differs {
				add(fs.DiffChanged, &now[0])
			}
			old, now = old[1:], now[1:]
		}
	}
	return stoppedAt, nil
}

// differs reports whether an inode is in the batch, and has another content or other attributes than
// before. What a directory contains does not count.
func (d *diff) differs(ino fs.Ino) (bool, error) {
	if !d.changes.Inodes[ino] {
		return false, nil
	}
	a, err := d.before.named(ino)
	if err != nil {
		return false, err
	}
	b, err := d.after.named(ino)
	if a.IsDir() {
		return a.Mode != b.Mode || a.UID != b.UID || a.GID != b.GID, err
	}
	return a.Version != b.Version, err
}
