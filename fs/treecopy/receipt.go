package treecopy

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
)

// receipt is what an Updater remembers about a directory of the target, in an extended attribute.
// The ctime of a directory says too little, because each new entry changes it. This is a stored
// format: the fields in their order, big-endian.
type receipt struct {
	// The directory of the source, at the last update.
	Ino   fs.Ino
	Ctime fs.Time
	// Swapped is when an update found another directory at that place, or 0. A rename does not
	// change the ctimes below a directory, so earlier copies may be those of other files.
	Swapped fs.Time
	// IsForeign says that somebody else has made the directory, or has set its rights.
	IsForeign bool
}

// isOfAnother reports whether a receipt was made for another directory than e. Some filesystems number
// their files anew with each mount, so the number alone says too little. Neither do equal ctimes prove
// much below a swapped directory: trees that were made together have the same ones.
func (r *receipt) isOfAnother(e *Entry) bool {
	isBelowSwapped := e.Dir != nil && e.Dir.open.receipt.Swapped > r.Swapped
	return r.Ino != e.Attr.Ino && (r.Ctime != e.Attr.Ctime || isBelowSwapped)
}

func (u *Updater) readReceipt(ctx context.Context, dir fs.Ino) (found receipt, isFound bool, _ error) {
	value, err := u.To.Getxattr(ctx, dir, u.Signature.xattr())
	if errors.Is(err, fs.ErrNoXattr) {
		return found, false, nil
	}
	if err != nil {
		return found, false, err
	}
	if _, err := binary.Decode(value, binary.BigEndian, &found); err != nil {
		return found, false, fmt.Errorf("read the attribute %s: %w", u.Signature.xattr(), fs.ErrCorrupt)
	}
	return found, true, nil
}

func (r *update) writeReceipt(ctx context.Context, dir *targetDir) error {
	value, err := binary.Append(nil, binary.BigEndian, &dir.receipt)
	if err != nil || r.DryRun {
		return err
	}
	return r.To.Setxattr(ctx, dir.ino, r.Signature.xattr(), value, 0)
}

// enterNew begins the work in a directory that the update has just made.
func (r *update) enterNew(ctx context.Context, e *Entry, dir *targetDir) error {
	dir.receipt = receipt{Ino: e.Attr.Ino, Ctime: e.Attr.Ctime}
	return r.writeReceipt(ctx, dir)
}

// enterOld begins the work in a directory that the target has already. It decides whose directory
// that is, and stores the decision before any new entry signs the ctime.
func (r *update) enterOld(ctx context.Context, e *Entry, dir *targetDir) (err error) {
	if dir.entered, err = r.To.Getattr(ctx, dir.ino); err != nil {
		return err
	}
	if dir.old, err = Names(ctx, r.To, dir.ino); err != nil {
		return err
	}
	last, isKnown, err := r.readReceipt(ctx, dir.ino)
	if err != nil {
		return err
	}
	dir.receipt = receipt{Ino: e.Attr.Ino, Ctime: e.Attr.Ctime, Swapped: last.Swapped}
	isSigned := r.Signature.isOn(&dir.entered)
	switch {
	case r.Force:
	case !isKnown: // an operator makes empty directories beforehand, to give them policies
		dir.receipt.IsForeign, err = hasFiles(ctx, r.To, dir.ino)
	case last.IsForeign:
		dir.receipt.IsForeign = true
	case !isSigned: // only its entries may have changed
		var isSame bool
		isSame, err = hasRights(ctx, r.To, e, &dir.entered, r.KeepsXattr)
		dir.receipt.IsForeign = !isSame
	}
	if err == nil && dir.receipt.IsForeign && surplusMode(e, &dir.entered) != 0 {
		return ErrTooOpen
	}
	if err == nil && isKnown && last.isOfAnother(e) {
		later := r.began.Add(time.Second) // than all copies of earlier updates
		dir.receipt.Swapped = fs.TimeOf(later)
		err = retry.Sleep(ctx, time.Until(later))
	}
	if err == nil && (!isKnown || dir.receipt != last || !isSigned && !last.IsForeign) {
		err = r.writeReceipt(ctx, dir)
	}
	if err != nil || dir.receipt.IsForeign || r.DryRun {
		return err
	}
	return r.narrow(ctx, e, dir)
}

// narrow takes away the permissions that the source does not grant. The directory gets its mode only
// after its new entries, and that mode may be all that protects them.
func (r *update) narrow(ctx context.Context, e *Entry, dir *targetDir) (err error) {
	if surplus := surplusMode(e, &dir.entered); surplus != 0 {
		dir.entered, err = r.To.Setattr(ctx, dir.ino, fs.Setattr{Set: fs.SetMode, Mode: dir.entered.Mode &^ surplus})
	}
	return err
}

// surplusMode returns the permissions that a directory grants to its group and to others, and that
// its source does not.
func surplusMode(e *Entry, has *fs.Attr) uint32 {
	denied := 0o077 &^ e.Attr.Mode
	if has.GID != e.Attr.GID {
		denied |= 0o070 &^ (e.Attr.Mode << 3) // that group counts as others in the source
	}
	return has.Mode & denied
}
