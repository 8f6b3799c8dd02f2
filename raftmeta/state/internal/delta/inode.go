package delta

import (
	"bytes"
	"maps"
	"slices"

	"dfs/fs"
)

// open prepares a kept inode for changes: it takes away its flags, and the attributes that do not stay.
// If its permissions change, it has none meanwhile, so that the old ones never apply to new content.
func (d *delta) open(ino fs.Ino) {
	if d.opened[ino] {
		return
	}
	d.opened[ino] = true
	d.find(ino)
	old, now := d.before.file(ino), d.after.file(ino)
	d.clearFlags(old)
	if old.Type != fs.TypeSymlink && !samePermissions(old, now) {
		d.out.add(&fs.Setattr{Ino: d.out.number(ino), Set: fs.SetMode})
	}
	for _, name := range slices.Sorted(maps.Keys(old.xattrs)) {
		if !stays(name, old, now) {
			d.out.add(&fs.Removexattr{Ino: d.out.number(ino), Name: name})
		}
	}
}

func samePermissions(a, b file) bool {
	return a.Mode == b.Mode && a.UID == b.UID && a.GID == b.GID &&
		bytes.Equal(a.xattrs[fs.XattrACLAccess], b.xattrs[fs.XattrACLAccess])
}

// stays reports whether an extended attribute needs no operation. New entries would inherit a default ACL,
// and writes would remove capabilities.
func stays(name string, old, now file) bool {
	a, had := old.xattrs[name]
	b, has := now.xattrs[name]
	return had && has && bytes.Equal(a, b) && name != fs.XattrACLDefault && name != fs.CapabilityXattr
}

// update completes an opened inode.
func (d *delta) update(ino fs.Ino) {
	old, now := d.before.file(ino), d.after.file(ino)
	if now.Ino == 0 { // there is no new tree: the delta only removes
		return
	}
	switch {
	case now.Type != fs.TypeRegular:
	case slices.Contains(d.changes.Again, ino):
		d.out.add(&fs.Setattr{Ino: ino, Set: fs.SetSize})
		d.writeAll(ino)
	// Compaction changes neither of these. After "dfs recover", a Version alone can repeat.
	case old.Version != now.Version || old.Ctime != now.Ctime:
		d.updateData(ino, d.changedEnds(old, now))
	}
	d.setAttributes(old, now)
	d.setFlags(now)
}

// updateData makes the new holes, and writes the bytes that the old file does not have. One operation covers
// one extent at most, because the cluster bounds the work of each.
func (d *delta) updateData(ino fs.Ino, changed []ends) {
	gone := joiner{emit: func(x fs.Extent) {
		for _, hole := range d.after.uncovered(ino, x, func(_, _ fs.Extent) bool { return true }) {
			d.out.add(&fs.Allocate{Ino: ino, Off: hole.Off, Len: hole.Len, Mode: fs.AllocatePunch})
		}
	}}
	d.before.extentsNotIn(d.after.withoutTail(ino), ino, changed, gone.add)
	gone.end()
	written := d.writer(ino)
	d.after.extentsNotIn(d.before.withoutTail(ino), ino, changed, func(x fs.Extent) {
		for _, part := range d.before.uncovered(ino, x, sameBytes) {
			written.add(part)
		}
	})
	written.end()
}

func (d *delta) writeAll(ino fs.Ino) {
	written := d.writer(ino)
	d.after.extentsNotIn(nil, ino, []ends{allEnds}, written.add)
	written.end()
}

func (d *delta) writer(ino fs.Ino) *joiner {
	return &joiner{emit: func(x fs.Extent) { d.write(ino, x) }}
}

func sameBytes(a, b fs.Extent) bool {
	return a.Blob == b.Blob && a.BlobOff == b.BlobOff && bytes.Equal(a.Data, b.Data)
}

func (d *delta) write(ino fs.Ino, x fs.Extent) {
	if !x.Inline() && !d.out.hasBlob(x.Blob) {
		d.out.addBlob(d.after.blob(x.Blob))
	}
	d.out.add(&fs.Write{Ino: ino, Extents: []fs.Extent{x}})
}

// setAttributes comes after the data or the entries, which would change the times.
func (d *delta) setAttributes(old, now file) {
	set := &fs.Setattr{Ino: d.out.number(now.Ino), Set: fs.SetUID | fs.SetGID | fs.SetAtime | fs.SetMtime | fs.SetMode,
		UID: now.UID, GID: now.GID, Atime: now.Atime, Mtime: now.Mtime, Mode: now.Mode}
	switch now.Type {
	case fs.TypeRegular:
		set.Set, set.Size = set.Set|fs.SetSize, now.Size
	case fs.TypeSymlink:
		set.Set &^= fs.SetMode
	}
	if now.xattrs[fs.XattrACLAccess] != nil && !stays(fs.XattrACLAccess, old, now) {
		set.Mode &^= fs.ModePerm // the ACL sets them; without it they may allow more
	}
	d.out.add(set)
	for _, name := range slices.Sorted(maps.Keys(now.xattrs)) {
		if !stays(name, old, now) {
			d.out.add(&fs.Setxattr{Ino: set.Ino, Name: name, Value: now.xattrs[name]})
		}
	}
}

func (d *delta) setFlags(f file) {
	if f.flags != nil {
		d.out.add(&fs.Setxattr{Ino: d.out.number(f.Ino), Name: fs.XattrInodeFlags, Value: f.flags, Flags: fs.XattrSetFlags})
	}
}

func (d *delta) clearFlags(f file) {
	if f.flags != nil {
		f.flags = fs.InodeFlags(0).Encode()
		d.setFlags(f)
	}
}
