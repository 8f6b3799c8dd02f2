package redo

import (
	"context"
	"fmt"
	"path"
	"strings"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/fs/vfs/dirty"
	"dfs/fs/vfs/stride"
)

// This file makes conflict copies, and the directories for those whose own directory is gone.

const (
	// standInStem begins the name of such a directory. The old name may be private.
	standInStem = "removed-directory"
	// extensionMax is the length up to which a copy keeps the extension of its name, bytes.
	extensionMax = 32
	// rebuiltBytesMax is the size up to which a copy gets the old content back. The mount waits
	// meanwhile.
	rebuiltBytesMax = 256 << 20
)

// copyName returns the name for a conflict copy. It keeps the extension, so that the same program
// opens it, and a web server does not send a script as text.
func (d *delivery) copyName(name string, try int) string {
	mark := fmt.Sprintf(".conflict-%s-%d", d.cluster.Now().UTC().Format("20060102T150405Z"), d.cluster.Session().ID)
	if try > 1 {
		mark += fmt.Sprintf("-%d", try)
	}
	ext := path.Ext(name)
	if ext == name || len(ext) > extensionMax {
		ext = ""
	}
	stem := strings.TrimSuffix(name, ext)
	if room := fs.NameMax - len(mark) - len(ext); len(stem) > room {
		stem = strings.ToValidUTF8(stem[:room], "")
	}
	return stem + mark + ext
}

// freeName returns a name for a conflict copy that a directory does not have.
func (d *delivery) freeName(ctx context.Context, dir fs.Ino, name string) (fs.Name, error) {
	for try := 1; ; try++ {
		place := fs.Name{Dir: dir, Name: d.copyName(name, try)}
		if found, err := d.cluster.Lookup(ctx, place); found == 0 {
			return place, err
		}
	}
}

// freePlace returns a free name beside one of the mount's, for the inode of a base.
func (d *delivery) freePlace(ctx context.Context, name fs.Name, b *ledger.Base) (fs.Name, error) {
	var dir fs.Attr
	var err error
	if name.Dir != 0 {
		dir, err = d.cluster.Getattr(ctx, d.at(name.Dir))
	}
	if err == nil && dir.Nlink == 0 {
		dir.Ino, err = d.standInFor(ctx, name.Dir, b)
	}
	if err != nil {
		return fs.Name{}, err
	}
	return d.freeName(ctx, dir.Ino, name.Name)
}

// standIn identifies a directory that replaces a removed one, for the files of one user. The
// delivery creates it at the root of the mount.
type standIn struct {
	gone  fs.Ino
	owner uint32
}

func (d *delivery) standInFor(ctx context.Context, gone fs.Ino, b *ledger.Base) (fs.Ino, error) {
	key := standIn{gone, b.UID}
	if d.standIns[key] != 0 {
		return d.standIns[key], nil
	}
	place, err := d.freeName(ctx, max(d.cluster.Session().Root, fs.RootIno), standInStem)
	if err != nil {
		return 0, err
	}
	a, err := d.create(ctx, place, fs.TypeDir, 0o700, b.UID, b.GID)
	if err == nil {
		d.standIns[key], d.standInNames[a.Ino] = a.Ino, place.Name
	}
	return a.Ino, err
}

func (d *delivery) describe(name, place fs.Name) *Conflict {
	return &Conflict{Name: name, Copy: place.Name, StandIn: d.standInNames[place.Dir]}
}

func (d *delivery) create(ctx context.Context, place fs.Name, typ fs.FileType, mode, uid, gid uint32) (fs.Attr, error) {
	ino, err := d.cluster.NewIno(ctx)
	if err != nil {
		return fs.Attr{}, err
	}
	uid, gid = d.cluster.Session().Squash.Map(uid, gid)
	return d.do(ctx, &fs.Create{Parent: place.Dir, Name: place.Name, Ino: ino, Type: typ, Mode: mode, UID: uid, GID: gid,
		Time: fs.TimeOf(d.cluster.Now())})
}

// do commits operations that are not in the log, and returns the attributes after the last one.
func (d *delivery) do(ctx context.Context, ops ...fs.Op) (fs.Attr, error) {
	results, err := d.cluster.Commit(ctx, ops, nil, func(id fs.TxID) { d.checkpoint(id) })
	if err != nil {
		return fs.Attr{}, err
	}
	return results[len(ops)-1].Attr, nil
}

// fork makes the copy that takes the changes of a step's file from now on. The copy is for the
// file's owner alone, because others may have closed the file, and it may get bytes of theirs.
func (d *delivery) fork(ctx context.Context, s *step) error {
	ino := s.subject()
	b, theirs := &base{Base: d.bases[ino]}, d.seen[ino]
	if b.Version == 0 { // stores to a mapping, by a process that has never seen the attributes
		d.update(ino, func(b *base) { b.Size, b.Mode, b.UID, b.GID = theirs.Size, theirs.Mode, theirs.UID, theirs.GID })
	}
	name := b.name()
	if name.Dir == 0 {
		name.Name = fmt.Sprintf("inode-%d", ino)
	}
	place, err := d.freePlace(ctx, name, b.Base)
	if err != nil {
		return err
	}
	ours, err := d.create(ctx, place, fs.TypeRegular, 0o600|b.Mode&0o100, b.UID, b.GID)
	if err != nil {
		return err
	}
	conflict, size := d.describe(name, place), b.Size
	if cut, is := s.Op.(*fs.Setattr); is {
		size = min(size, cut.Size)
	}
	if size > 0 {
		if conflict.IsMixed, err = d.fill(ctx, ino, ours.Ino, size); err != nil {
			return err
		}
		if ours, err = d.do(ctx, &fs.Setattr{Ino: ours.Ino, Set: fs.SetSize, Size: size, Time: ours.Ctime}); err != nil {
			return err
		}
	}
	d.conflict(s, conflict)
	d.places[name], d.seen[ino] = place, ours
	d.update(ino, func(b *base) {
		b.learn(&ours)
		b.Stand, b.IsCopy, b.IsForeign = ours.Ino, true, false
	})
	return nil
}

// fill gives a copy the content that the mount's changes of a file build on. If that is gone, it
// takes what the file has now, which is right if others have only appended.
func (d *delivery) fill(ctx context.Context, ino, to fs.Ino, size uint64) (isMixed bool, err error) {
	b, theirs := d.bases[ino], d.seen[ino]
	isChanged := theirs.Ino == 0 || theirs.Version != b.Version
	if isChanged && size <= rebuiltBytesMax && d.rebuild(ctx, b, to) == nil {
		return false, nil
	}
	if theirs.Ino == 0 || theirs.UID != b.UID { // the owner of the copy may not read the bytes of another
		return true, ctx.Err()
	}
	_, err = stride.Through(size, func(done, step uint64) (uint64, error) {
		_, err := d.do(ctx, &fs.Clone{Src: theirs.Ino, SrcOff: done, Dst: to, DstOff: done, Len: step, Time: b.WrittenAt})
		if err != nil {
			return 0, err
		}
		return step, nil
	})
	if isRefusal(err) {
		return true, nil
	}
	return isChanged, err
}

// rebuild copies the content of a base to another file.
func (d *delivery) rebuild(ctx context.Context, b *ledger.Base, to fs.Ino) error {
	var data dirty.Segments
	bytes := 0
	send := func() (err error) {
		if len(data) > 0 {
			_, err = d.do(ctx, writesOf(to, data, b.WrittenAt, false)...)
		}
		data, bytes = nil, 0
		return err
	}
	err := d.cluster.ReadVersion(ctx, d.at(b.Ino), b.Version, func(p []byte, off uint64) (err error) {
		if bytes+len(p) > fs.BlobMax {
			err = send()
		}
		data.Write(off, p, fs.BlobMax)
		bytes += len(p)
		return err
	})
	if err != nil {
		return err
	}
	return send()
}
