package space

import (
	"errors"
	"log/slog"
	"os"
	"testing"

	"dfs/fs"
)

const mib = 1 << 20

// testDisk returns a Disk with a unit of 16 MiB. The free space, in MiB and without the ballast,
// can be set through free.
func testDisk(t *testing.T) (d *Disk, free *uint64) {
	t.Helper()
	d, err := Open(t.TempDir(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	free = new(uint64)
	d.unit = unitMin
	d.free = func() (uint64, error) { return *free*mib + d.ballastSize() - d.ballast, nil }
	return d, free
}

func TestUnit_DependsOnTheSizeOfTheDisk(t *testing.T) {
	for total, want := range map[uint64]uint64{0: 16, 1 << 30: 16, 2 << 30: 16, 4 << 30: 32, 8 << 30: 64, 1 << 50: 64} {
		if got := unitFor(total) / mib; got != want {
			t.Errorf("the unit for a disk of %d bytes is %d MiB, want %d", total, got, want)
		}
	}
}

func TestDisk_StopsGrowthLongBeforeItStopsWriting(t *testing.T) {
	d, free := testDisk(t)
	*free = 600
	if err := d.Maintain(); err != nil || d.ballast != d.ballastSize() {
		t.Fatalf("the ballast file has %d bytes (%v)", d.ballast, err)
	}
	if again, err := Open(d.dir, d.logger); err != nil || again.ballast != d.ballast {
		t.Errorf("the next process finds a ballast file of %d bytes (%v)", again.ballast, err)
	}
	last := uint64(1 << 62)
	for _, x := range []struct {
		free          uint64
		grows, spares bool
	}{{600, true, true}, {250, true, true}, {200, false, true}, {60, false, true}, {50, false, true}, {40, false, false},
		{10, false, true}} {
		*free = x.free
		room, full, err := d.Free()
		if err != nil || full == x.grows || room > last || d.Low() == x.grows {
			t.Errorf("%d MiB free: space for %d bytes of log entries, %v", x.free, room, err)
		}
		last = room
		if err := d.AdmitOptional(0); (err == nil) != x.spares {
			t.Errorf("%d MiB free: an optional write gets %v, want it allowed: %v", x.free, err, x.spares)
		}
		if err := d.Admit(0); err != nil {
			t.Errorf("%d MiB free, and the ballast file: a write gets %v", x.free, err)
		}
	}
	if _, err := os.Stat(d.ballastFile()); d.ballast != 0 || !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the ballast file was not deleted: %v", err)
	}
	d.free = func() (uint64, error) { return 20 * mib, nil }
	if err := d.Admit(0); !errors.Is(err, fs.ErrNoSpace) {
		t.Errorf("a write to a full disk: %v, want ErrNoSpace", err)
	}
	if err := d.Maintain(); err != nil || d.ballast != 0 {
		t.Errorf("a ballast file of %d bytes was created on a full disk (%v)", d.ballast, err)
	}
}

func TestDisk_ReservesSpaceForAcceptedData(t *testing.T) {
	d, free := testDisk(t)
	d.ballast = d.ballastSize()
	keep := d.growthThreshold() / mib
	for _, x := range []struct {
		free, room uint64
		full       bool
	}{{keep + 80, 16, false}, {keep + 75, 15, true}, {keep + 5, 1, true}, {keep, 0, true}, {keep - 1, 0, true}} {
		*free = x.free
		if room, full, err := d.Free(); room != x.room*mib || full != x.full || err != nil {
			t.Errorf("%d MiB free: space for %d MiB of log entries, full: %v, %v", x.free, room/mib, full, err)
		}
	}
}

func TestDisk_ReservesSpaceForAnotherCopyOfTheState(t *testing.T) {
	d, free := testDisk(t)
	*free = 600
	d.SetState(func() int64 { return 400 * mib })
	if room, full, err := d.Free(); room != 0 || !full || err != nil {
		t.Errorf("600 MiB free and a state of 400 MiB: space for %d bytes of log entries (%v), want 0", room, err)
	}
}

// The leader must hear that a member has no space before that member refuses entries.
func TestDisk_IsExhaustedOnlyAfterItHasReportedNoSpace(t *testing.T) {
	d, free := testDisk(t)
	for _, x := range []struct {
		free              uint64
		reports, exhausts bool
	}{{140, true, false}, {120, false, false}, {60, false, true}} {
		*free = x.free
		if bytes, _, err := d.Free(); err != nil || bytes > 0 != x.reports || d.Exhausted() != x.exhausts {
			t.Errorf("with %d MiB: %d bytes, %v, exhausted: %v", x.free, bytes, err, d.Exhausted())
		}
	}
}

func TestDisk_AdmitsWhatFitsAndOneMoreFile(t *testing.T) {
	d, free := testDisk(t)
	*free = 600
	if err := d.Maintain(); err != nil {
		t.Fatal(err)
	}
	*free = 0 // only the ballast is left
	for range 2 {
		if !d.Fits(24*mib) || d.Fits(25*mib) {
			t.Errorf("with %d bytes of ballast, the limit is not 24 MiB", d.ballast)
		}
		if err := d.Admit(24*mib + unitMin); err != nil {
			t.Error(err)
		}
	}
}
