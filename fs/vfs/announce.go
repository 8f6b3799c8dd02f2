package vfs

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"dfs/fs"
)

// Upload describes what a file from Tmpfile is going to be; see fs.Announce.
type Upload struct {
	Length   int64   // bytes; 0 or less: unknown
	Replaces fs.Attr // zero: nothing
	Part     bool
}

// unannounced has the refusals after which an upload goes on like any other file: those of older nodes,
// and that for a replaced file which has left the session's reach.
var unannounced = []fs.Code{fs.CodeNotSupported, fs.CodeInvalid, fs.CodeAccess}

// TmpfileFor is Tmpfile for the next content of a file, or of none if replaces is 0. The former needs no
// free inode in a quota.
func (f *FS) TmpfileFor(ctx context.Context, who Caller, near fs.Ino, mode uint32, replaces fs.Ino) (*Handle, error) {
	if replaces != 0 && f.client.Nodes.Limited() {
		_, h, err := f.createOpen(ctx, who, fs.Create{Near: near, Mode: mode}, syscall.O_RDWR, replaces)
		if !slices.Contains(unannounced, fs.CodeOf(err)) {
			return h, err
		}
	}
	_, h, err := f.Tmpfile(ctx, who, near, mode, syscall.O_RDWR)
	return h, err
}

// Announce is CheckRoom that also reserves the room in quotas, and counts what is replaced. The file must
// be empty. The reservation ends when it is published or released.
func (h *Handle) Announce(ctx context.Context, u Upload) error {
	credit := int64(u.Replaces.Used)
	if !h.f.client.Nodes.Limited() || u.Length <= 0 && credit == 0 {
		return h.CheckRoom(ctx, u.Length)
	}
	if err := h.CheckRoom(ctx, u.Length-credit); err != nil { // without waiting for the reservations of mounts
		return err
	}
	if credit > 0 && !u.Part {
		// An upload that was given up may still have the credit. The leader reaps it if room is short.
		_ = h.CheckRoom(ctx, max(u.Length, credit))
	}
	r, err := h.commitAnnounce(ctx, &u)
	if err == nil {
		h.f.writer.ObserveChange(r.Attr)
	} else if !slices.Contains(unannounced, fs.CodeOf(err)) {
		return h.orLost(ctx, err)
	}
	if credit == 0 {
		return nil
	}
	return h.CheckRoom(ctx, u.Length) // the disks hold both files
}

// announceWait is how long an upload waits for the reservations of mounts, which last half as long.
const announceWait = 4 * fs.ReservationUse

// commitAnnounce leaves the length out if mounts keep that room. Each write then competes with theirs.
func (h *Handle) commitAnnounce(ctx context.Context, u *Upload) (fs.Result, error) {
	op := fs.Announce{Ino: h.Ino(), Length: uint64(max(u.Length, 0)), Replaces: u.Replaces.Ino, Part: u.Part}
	r, err := h.claimRoom(ctx, new(op))
	if errors.Is(err, fs.ErrBusy) {
		op.Length = 0
		return h.f.writer.DoFlushed(ctx, h.Ino(), &op)
	}
	return r, err
}

// claimRoom commits an operation that takes room in quotas. ErrBusy: mounts keep that room reserved.
func (h *Handle) claimRoom(ctx context.Context, op fs.Op) (fs.Result, error) {
	for end := time.Now().Add(announceWait); time.Now().Before(end); {
		// The leader waits before it refuses. If that reply is lost, the repetition gets ErrAborted.
		r, err := h.f.writer.DoFlushed(ctx, h.Ino(), op)
		if !errors.Is(err, fs.ErrBusy) && !errors.Is(err, fs.ErrAborted) || ctx.Err() != nil {
			return r, err
		}
	}
	return fs.Result{}, fs.ErrBusy
}
