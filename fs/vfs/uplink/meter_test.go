package uplink

import (
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob"
	"dfs/fs"
)

// sendBlob is the flush of a full blob in three copies over a link of so many bytes a second.
func sendBlob(t *testing.T, w *Meter, speed int) {
	const copies, step = 3, 64 << 10
	ctx, done := w.Stage(t.Context(), fs.BlobMax, copies, 1)
	moved := blob.ProgressOf(ctx)
	for sent := 0; sent < copies*fs.BlobMax; sent += step {
		time.Sleep(step * time.Second / time.Duration(speed))
		moved(step)
	}
	done(nil)
}

func TestDirtyData_IsBoundedByWhatTheLinkTakesInSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const most = 64 << 20
		var bound int64
		w := New(most, func(n int64) { bound = n })
		if bound != dirtyUnknown {
			t.Errorf("%d bytes may be dirty before the link is known", bound)
		}
		for _, link := range []struct {
			speed    int // bytes a second
			low, top int64
		}{
			{2_500_000, dirtyMin, dirtyMin},
			{12_500_000, 9 << 20, 11 << 20}, // 2.5 s × 12.5 MB/s ÷ 3 copies
			{1_250_000_000, most, most},
			{2_500_000, dirtyMin, dirtyMin},
		} {
			for range 12 {
				sendBlob(t, w, link.speed)
			}
			if bound < link.low || bound > link.top {
				t.Errorf("at %d bytes a second %d bytes may be dirty, want %d … %d", link.speed, bound, link.low, link.top)
			}
		}
		for range 100 { // each takes as long as a disk needs to sync, and says nothing about the link
			_, done := w.Stage(t.Context(), 1000, 3, 1)
			time.Sleep(20 * time.Millisecond)
			done(nil)
		}
		sendBlob(t, w, 1_250_000_000)
		if bound < most {
			t.Errorf("small files have lowered the bound to %d", bound)
		}
		for range 20 { // a disk that is overloaded takes long to reply, however little it gets
			ctx, done := w.Stage(t.Context(), fs.BlobMax, 3, 1)
			blob.ProgressOf(ctx)(3 * fs.BlobMax)
			time.Sleep(10 * time.Second)
			done(nil)
		}
		if bound < 16<<20 {
			t.Errorf("slow disks have lowered the bound to %d, and so made the mount slower still", bound)
		}
	})
}

func TestBlobThatIsSentAgainAndAgain_IsNoProgressUntilItIsStored(t *testing.T) {
	w := New(0, func(int64) {})
	send := func(try int, err error) (progress bool) {
		before := w.Progress()
		ctx, done := w.Stage(t.Context(), fs.BlobMax, 3, try)
		blob.ProgressOf(ctx)(3 * fs.BlobMax)
		done(err)
		return w.Progress() > before
	}
	for try := 1; try <= 5; try++ {
		if got := send(try, fs.ErrUnavailable); got != (try <= progressTries) {
			t.Errorf("attempt %d that fails: progress %v", try, got)
		}
	}
	if !send(6, nil) {
		t.Error("a blob that is stored at last is no progress")
	}
}

// Otherwise the link would be idle between the first blob and the second.
func TestFastLink_IsKnownBeforeTheFirstBlobHasArrived(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var bound int64
		ctx, done := New(64<<20, func(n int64) { bound = n }).Stage(t.Context(), fs.BlobMax, 3, 1)
		defer done(nil)
		for range 3 {
			time.Sleep(100 * time.Millisecond)
			blob.ProgressOf(ctx)(3 << 20)
		}
		if bound != 25<<20 {
			t.Errorf("%d bytes may be dirty at 10 MiB/s", bound)
		}
	})
}
