package vfs

import (
	"context"
	"errors"
	"fmt"
	"syscall"

	"dfs/fs"
	"dfs/raftmeta/state"
)

// Lookup finds a name. The front end resolves "." and "..".
func (f *FS) Lookup(ctx context.Context, dir fs.Ino, name string) (fs.Attr, error) {
	a, _, err := f.LookupFor(ctx, dir, name)
	if err == fs.ErrNotExist {
		err = fmt.Errorf("%q: %w", name, err)
	}
	return a, err
}

// LookupFor is Lookup that also returns for how long the answer may be cached, even if it is
// ErrNotExist. That error may lack the name: programs often ask before they create a file, and to
// format it would take half of the time.
func (f *FS) LookupFor(ctx context.Context, dir fs.Ino, name string) (fs.Attr, Validity, error) {
	if len(name) > fs.NameMax {
		return fs.Attr{}, Validity{}, fmt.Errorf("a name of %d bytes: %w", len(name), fs.ErrNameTooLong)
	}
	ino, a, valid, ok := f.leases.name(dir, name)
	if !ok && f.lookAhead(ctx, dir) {
		ino, a, valid, ok = f.leases.name(dir, name)
	}
	switch {
	case ok && ino == 0:
		return fs.Attr{}, valid, fs.ErrNotExist
	case !ok:
		var err error
		if a, valid, err = f.lookupAtLeader(ctx, dir, name); err != nil {
			return fs.Attr{}, valid, err
		}
	}
	return f.localView(a), valid, nil
}

// lookupAtLeader asks the leader for a name, and for leases.
func (f *FS) lookupAtLeader(ctx context.Context, dir fs.Ino, name string) (a fs.Attr, valid Validity, err error) {
	l := f.leases
	at := l.changesNow()
	if _, _, ok := l.attr(dir); !ok { // the names that the journal has changed were forgotten, too
		if err := f.commitJournal(ctx, dir); err != nil {
			return a, valid, err
		}
	}
	cached, _, _, _ := l.name(dir, name) // not 0 if only the lease on the inode is missing
	_, err = leasedCall(ctx, f, fs.LeaseShared, func(ctx context.Context) (fs.Attr, error) { return f.meta.Lookup(ctx, dir, name) },
		func(answer fs.Attr, err error) {
			a, valid = answer, Validity{}
			if errors.Is(err, fs.ErrNotExist) {
				l.learnAbsent(dir, name, at)
			} else if err != nil {
				return
			}
			if d := l.usable(dir); d != nil {
				if ino, ok := l.cache.Name(dir, name); ok && ino == answer.Ino {
					valid.Entry = l.validity(d)
				}
				if d.lookups.follow(l.cache.Cookie(dir, name)); cached == 0 {
					d.lookups.count(err == nil)
				}
			}
			if err == nil {
				a = l.newest(answer)
				_, valid.Attr, _ = l.attrLocked(answer.Ino)
			}
		})
	return a, valid, err
}

// Readlink returns a symlink's target.
func (f *FS) Readlink(ctx context.Context, ino fs.Ino) (string, error) {
	target, err := readRecords(f.leases, ino, func(v state.View) (string, error) { return v.Readlink(ino) })
	if !errors.Is(err, state.ErrUnknown) {
		return target, err
	}
	if err := f.commitJournal(ctx, ino); err != nil {
		return "", err
	}
	return plainCall(ctx, f, func(ctx context.Context) (string, error) { return f.meta.Readlink(ctx, ino) })
}

// Mknod makes a file of any type but a directory or a symlink.
func (f *FS) Mknod(ctx context.Context, who Caller, parent fs.Ino, name string, typ fs.FileType, mode, rdev uint32) (fs.Attr, error) {
	if typ == fs.TypeDir || typ == fs.TypeSymlink {
		return fs.Attr{}, fmt.Errorf("mknod %q: %w", name, fs.ErrInvalid)
	}
	return f.create(ctx, who, fs.Create{Parent: parent, Name: name, Type: typ, Mode: mode, Rdev: rdev})
}

// Mkdir makes a directory.
func (f *FS) Mkdir(ctx context.Context, who Caller, parent fs.Ino, name string, mode uint32) (fs.Attr, error) {
	return f.create(ctx, who, fs.Create{Parent: parent, Name: name, Type: fs.TypeDir, Mode: mode})
}

// Symlink makes a symlink.
func (f *FS) Symlink(ctx context.Context, who Caller, parent fs.Ino, name, target string) (fs.Attr, error) {
	return f.create(ctx, who, fs.Create{Parent: parent, Name: name, Type: fs.TypeSymlink, Mode: fs.ModePerm, Target: target})
}

func (f *FS) create(ctx context.Context, who Caller, op fs.Create) (fs.Attr, error) {
	if err := f.complete(ctx, who, &op); err != nil {
		return fs.Attr{}, err
	}
	r, err := f.do1(ctx, &op)
	return r.Attr, err
}

// complete fills in the fields that every Create needs.
func (f *FS) complete(ctx context.Context, who Caller, op *fs.Create) error {
	if f.ReadOnly() {
		return fs.ErrReadOnly
	}
	ino, err := f.newIno(ctx)
	if err != nil {
		return err
	}
	op.Ino, op.UID, op.GID, op.Umask, op.Time = ino, who.UID, who.GID, who.Umask, f.now()
	return nil
}

// createOpen makes a regular file and opens it. If the leader decides that, the same transaction
// pins the file.
func (f *FS) createOpen(ctx context.Context, who Caller, op fs.Create, flags uint32) (fs.Attr, *Handle, error) {
	op.Type = fs.TypeRegular
	if err := f.complete(ctx, who, &op); err != nil {
		return fs.Attr{}, nil, err
	}
	ino := op.Ino              // op belongs to the journal now
	f.pins.HoldUnreported(ino) // nobody else has opened the new number
	results, here, err := f.applyHere(ctx, []fs.Op{&op}, nil)
	if err != nil {
		f.pins.Release(ino)
		return fs.Attr{}, nil, err
	}
	var a fs.Attr
	if here {
		a = results[0].Attr
	} else if a, err = f.createPinned(ctx, op); err != nil {
		return fs.Attr{}, nil, err
	}
	n := f.table.get(ino)
	a = n.observe(f, a)
	h := &Handle{f: f, n: n, flags: flags}
	h.start()
	f.leases.keepCache(a) // a create is an open, too
	return a, h, nil
}

// createPinned has the leader create a file and pin it for the session. The caller has counted the
// file as open; after an error createPinned takes that back.
func (f *FS) createPinned(ctx context.Context, op fs.Create) (fs.Attr, error) {
	op.Pin = true
	under := f.sessions.Get()
	r, err := f.do1(ctx, &op)
	if err != nil {
		f.pins.Release(op.Ino)
		return fs.Attr{}, err
	}
	f.pins.Reported(op.Ino)
	if under != nil && under == f.sessions.Get() {
		return r.Attr, nil
	}
	// The next session has pinned what was open. If it did so before this inode was in the table,
	// nobody was told whether that worked.
	a, err := f.pin(ctx, op.Ino, false)
	if err != nil {
		f.pins.Release(op.Ino)
		return fs.Attr{}, staleIfGone(err)
	}
	return a, nil
}

// Create creates and opens a regular file. Without O_EXCL it opens an existing one.
func (f *FS) Create(ctx context.Context, who Caller, parent fs.Ino, name string, mode, flags uint32) (fs.Attr, *Handle, error) {
	for range createTries {
		a, h, err := f.createOpen(ctx, who, fs.Create{Parent: parent, Name: name, Mode: mode}, flags)
		if !errors.Is(err, fs.ErrExist) || flags&syscall.O_EXCL != 0 {
			return a, h, err
		}
		a, err = f.Lookup(ctx, parent, name)
		if err == nil {
			a, h, _, err = f.Open(ctx, a.Ino, flags)
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return a, h, err
		}
		// The file was removed in between, so create it after all.
	}
	return fs.Attr{}, nil, fmt.Errorf("create %q: others keep removing it: %w", name, fs.ErrBusy)
}

// createTries bounds how often Create tries while other clients create and remove the name all the
// time.
const createTries = 8

// Tmpfile creates and opens a regular file without a name, as O_TMPFILE does in the directory near.
// Link may give it a name.
func (f *FS) Tmpfile(ctx context.Context, who Caller, near fs.Ino, mode, flags uint32) (fs.Attr, *Handle, error) {
	return f.createOpen(ctx, who, fs.Create{Near: near, Mode: mode}, flags)
}

// Link gives an inode another name.
func (f *FS) Link(ctx context.Context, ino, parent fs.Ino, name string) (fs.Attr, error) {
	needs, err := f.publish(ctx, ino)
	if err != nil {
		return fs.Attr{}, fmt.Errorf("link %q: %w", name, err)
	}
	r, err := first(f.doAfter(ctx, needs, []fs.Op{&fs.Link{Ino: ino, Parent: parent, Name: name, Time: f.now()}}))
	if err != nil {
		return fs.Attr{}, err
	}
	return f.changedAtLeader(r.Attr), nil
}

// Unlink removes a name of anything but a directory.
func (f *FS) Unlink(ctx context.Context, parent fs.Ino, name string) error {
	return f.UnlinkIf(ctx, nil, parent, name)
}

// UnlinkIf is Unlink with preconditions.
func (f *FS) UnlinkIf(ctx context.Context, g Guards, parent fs.Ino, name string) error {
	r, err := f.guarded(ctx, g, &fs.Unlink{Parent: parent, Name: name, Time: f.now()})
	if err != nil {
		return err
	}
	f.nameRemoved(r.Attr)
	return nil
}

// Rmdir removes an empty directory.
func (f *FS) Rmdir(ctx context.Context, parent fs.Ino, name string) error {
	return f.RmdirIf(ctx, nil, parent, name)
}

// RmdirIf is Rmdir with preconditions.
func (f *FS) RmdirIf(ctx context.Context, g Guards, parent fs.Ino, name string) error {
	r, err := f.guarded(ctx, g, &fs.Rmdir{Parent: parent, Name: name, Time: f.now()})
	if err != nil {
		return err
	}
	f.reportPinSoon(&r.Attr)
	if !f.pins.IsHeld(r.Attr.Ino) {
		f.releaseOrphan(&r.Attr)
	}
	return nil
}

// Rename moves a name. What this mount has written to the file is durable before the new name is,
// so that replacing a file by rename leaves the old content or the new one, whatever crashes.
func (f *FS) Rename(ctx context.Context, parent fs.Ino, name string, newParent fs.Ino, newName string, flags fs.RenameFlags) error {
	return f.RenameIf(ctx, nil, parent, name, newParent, newName, flags)
}

// RenameIf is Rename with preconditions.
func (f *FS) RenameIf(ctx context.Context, g Guards, parent fs.Ino, name string, newParent fs.Ino, newName string, flags fs.RenameFlags) error {
	_, err := f.RenameOp(ctx, g, fs.Rename{Parent: parent, Name: name, NewParent: newParent, NewName: newName, Flags: flags})
	return err
}

// RenameWhiteout is RenameOp that leaves a whiteout at the old name, in the same transaction: a
// character device 0:0, with which overlayfs hides a name of a lower layer.
func (f *FS) RenameWhiteout(ctx context.Context, who Caller, op fs.Rename) (fs.Result, error) {
	whiteout := fs.Create{Parent: op.Parent, Name: op.Name, Type: fs.TypeChar}
	if err := f.complete(ctx, who, &whiteout); err != nil {
		return fs.Result{}, err
	}
	return f.RenameOp(ctx, nil, op, &whiteout)
}

// RenameOp is RenameIf that returns what was moved and replaced. Time of op is set here. The
// operations in then are part of the same transaction.
func (f *FS) RenameOp(ctx context.Context, g Guards, op fs.Rename, then ...fs.Op) (fs.Result, error) {
	if f.ReadOnly() {
		return fs.Result{}, fs.ErrReadOnly
	}
	named := []dirEntry{{op.Parent, op.Name}}
	if op.Flags&fs.RenameExchange != 0 {
		named = append(named, dirEntry{op.NewParent, op.NewName})
	}
	var needs []*flight
	for _, n := range named {
		if f.dirty.len() == 0 {
			break
		}
		a, err := f.Lookup(ctx, n.dir, n.name)
		if err != nil {
			return fs.Result{}, err
		}
		data, err := f.publish(ctx, a.Ino)
		if err != nil {
			return fs.Result{}, fmt.Errorf("rename %q: %w", n.name, err)
		}
		needs = append(needs, data...)
	}
	op.Time = f.now()
	results, err := f.doAfter(ctx, needs, g.before(append([]fs.Op{&op}, then...)...))
	if err != nil {
		return fs.Result{}, err
	}
	r := results[len(results)-1-len(then)]
	f.changedAtLeader(r.Attr)
	if r.Replaced.Ino != 0 {
		f.nameRemoved(r.Replaced)
	}
	return r, nil
}

// reportPins is reportPin for the names that an operation removes.
func (f *FS) reportPins(ctx context.Context, op fs.Op) error {
	switch op := op.(type) {
	case *fs.Unlink:
		return f.reportPin(ctx, op.Parent, op.Name)
	case *fs.Rmdir:
		return f.reportPin(ctx, op.Parent, op.Name)
	case *fs.Rename:
		return f.reportPin(ctx, op.NewParent, op.NewName)
	}
	return nil
}

// reportPin tells the leader that the inode behind a name is open here, if the leader does not
// know. The inode is about to lose that name, and no event will make this mount report it before.
func (f *FS) reportPin(ctx context.Context, dir fs.Ino, name string) error {
	if !f.pins.AnyUnreported() {
		return nil
	}
	a, err := f.Lookup(ctx, dir, name)
	if err != nil || !f.pins.IsUnreported(a.Ino) {
		return nil // the operation itself returns the error
	}
	_, err = f.pin(ctx, a.Ino, false)
	return err
}

// reportPinSoon sends a keepalive now, which tells the leader of an inode that was opened here
// while it lost its last name. The leader keeps such an inode for a moment only.
func (f *FS) reportPinSoon(a *fs.Attr) {
	if a.Nlink == 0 && f.pins.IsUnreported(a.Ino) {
		f.pins.ReportNow()
	}
}

// nameRemoved records the attributes of an inode that has lost a name.
func (f *FS) nameRemoved(a fs.Attr) {
	if a.Nlink > 0 {
		f.changedAtLeader(a)
		return
	}
	f.reportPinSoon(&a)
	n := f.table.peek(a.Ino)
	if n == nil {
		f.releaseOrphan(&a)
		return
	}
	defer f.table.release(n)
	n.mu.Lock()
	n.newest(a)
	n.discardIfOrphan(f)
	open := n.handles > 0
	n.mu.Unlock()
	if !open {
		f.releaseOrphan(&a)
	}
}

// releaseOrphan releases the lease on an inode that has no name and is not open here: nobody will
// ask for it again.
func (f *FS) releaseOrphan(a *fs.Attr) {
	if a.Nlink > 0 {
		return
	}
	f.leases.mu.Lock()
	defer f.leases.mu.Unlock()
	if f.leases.journal.pending[a.Ino] == nil { // otherwise it is released after the transaction
		f.releaseLeases([]fs.Ino{a.Ino})
	}
}

// discardIfOrphan drops the dirty data of a file that nobody can reach any more; mu is held.
func (n *inode) discardIfOrphan(f *FS) {
	if n.handles == 0 && n.attr.Nlink == 0 && n.waiting() {
		n.drop(f)
	}
}

// NameOf returns the name that an inode has in a directory, or ErrNotExist. It is used for
// directories that were moved a moment ago, so it looks at the newest entries before it lists the
// whole directory.
func (f *FS) NameOf(ctx context.Context, dir, ino fs.Ino) (string, error) {
	page := func(after fs.Cookie) (l fs.Listing, name string, err error) {
		l, err = plainCall(ctx, f, func(ctx context.Context) (fs.Listing, error) { return f.meta.Readdir(ctx, dir, after, listMax) })
		for _, e := range l.Entries {
			if e.Attr.Ino == ino {
				name = e.Name
			}
		}
		return l, name, err
	}
	if err := f.commitJournal(ctx, dir, ino); err != nil {
		return "", err
	}
	l, name, err := page(0)
	if err == nil && name == "" && len(l.Entries) == listMax && l.End > listMax {
		_, name, err = page(l.End - listMax)
	}
	for err == nil && name == "" && len(l.Entries) == listMax {
		l, name, err = page(l.Entries[listMax-1].Cookie)
	}
	if err == nil && name == "" {
		err = fs.ErrNotExist
	}
	if err != nil {
		return "", fmt.Errorf("find the name of inode %d in directory %d: %w", ino, dir, err)
	}
	return name, nil
}

// inoRange is how many inode numbers a mount asks for at once. The call waits at the leader behind
// the journal's transactions, and no file can be created meanwhile. So it should be rare.
const inoRange = 8192

// newIno returns an inode number that nobody uses.
func (f *FS) newIno(ctx context.Context) (fs.Ino, error) {
	if r := f.sessions.Get(); r != nil {
		if ino, ok := r.TakeIno(); ok {
			return ino, nil
		}
	}
	select {
	case f.inoTurn <- struct{}{}:
		defer func() { <-f.inoTurn }()
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, f.cfg.OpTimeout)
	defer cancel()
	for {
		r, err := f.sessions.Wait(ctx)
		if err != nil {
			return 0, err
		}
		if ino, ok := r.TakeIno(); ok {
			return ino, nil
		}
		more, err := f.meta.AllocInos(ctx, r.Session, inoRange)
		if errors.Is(err, fs.ErrFenced) {
			f.fenced(r)
			continue
		}
		if err != nil {
			return 0, fmt.Errorf("get inode numbers: %w", err)
		}
		r.AddInos(more)
	}
}
