package fusefs

import (
	"errors"
	"testing"

	"dfs/fs"

	"golang.org/x/sys/unix"
)

func TestRenameFlags_TwoAreSupported(t *testing.T) {
	t.Parallel()
	for flags, want := range map[uint32]fs.RenameFlags{
		0: 0, unix.RENAME_NOREPLACE: fs.RenameNoReplace, unix.RENAME_EXCHANGE: fs.RenameExchange,
	} {
		if got, err := renameFlags(flags); got != want || err != nil {
			t.Errorf("%#x: %d, %v", flags, got, err)
		}
	}
	for _, flags := range []uint32{unix.RENAME_WHITEOUT, 3, 8} {
		if _, err := renameFlags(flags); !errors.Is(err, fs.ErrInvalid) {
			t.Errorf("%#x: %v", flags, err)
		}
	}
}

func TestAllocateMode_ThreeAreSupported(t *testing.T) {
	t.Parallel()
	const keep = unix.FALLOC_FL_KEEP_SIZE
	for mode, want := range map[uint32]struct {
		m    fs.AllocateMode
		keep bool
	}{
		0:                                {fs.AllocatePlain, false},
		keep:                             {fs.AllocatePlain, true},
		keep | unix.FALLOC_FL_PUNCH_HOLE: {fs.AllocatePunch, true},
		unix.FALLOC_FL_ZERO_RANGE:        {fs.AllocateZero, false},
		keep | unix.FALLOC_FL_ZERO_RANGE: {fs.AllocateZero, true},
	} {
		if m, k, err := allocateMode(mode); m != want.m || k != want.keep || err != nil {
			t.Errorf("%#x: %d, %v, %v", mode, m, k, err)
		}
	}
	for _, mode := range []uint32{unix.FALLOC_FL_PUNCH_HOLE, unix.FALLOC_FL_COLLAPSE_RANGE, unix.FALLOC_FL_INSERT_RANGE,
		unix.FALLOC_FL_UNSHARE_RANGE, keep | unix.FALLOC_FL_PUNCH_HOLE | unix.FALLOC_FL_ZERO_RANGE} {
		if _, _, err := allocateMode(mode); !errors.Is(err, fs.ErrNotSupported) {
			t.Errorf("%#x: %v", mode, err)
		}
	}
}
