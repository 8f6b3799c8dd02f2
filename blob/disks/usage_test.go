package disks

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"dfs/blob"
	"dfs/fs"
	"dfs/test/must"
)

// measuredDisk reports a fixed usage.
type measuredDisk struct {
	*testDisk
	usage blob.Usage
	err   error
}

func (d *measuredDisk) Usage(context.Context) (blob.Usage, error) { return d.usage, d.err }

func TestUsage_AddsUpTheDisksThatTakeNewBlobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, 2, 0)
		home := &measuredDisk{testDisk: m.disk(m.paths[0]),
			usage: blob.Usage{TotalBytes: 70, FreeBytes: 60, UsedBytes: 5, Content: 4, Blobs: 3, Staged: 2, FreeingBytes: 1}}
		full := &measuredDisk{testDisk: m.disk(m.paths[1]), usage: blob.Usage{TotalBytes: 700, UsedBytes: 50, Content: 40,
			Blobs: 30, Staged: 20, FreeingBytes: 10, ReadOnly: true}}
		cfg := Config{Home: home, HomePath: m.paths[0], Paths: m.paths[1:], Record: m.record,
			Open: func(context.Context, string, bool) (Store, error) { return full, nil }}
		s := must.Get(Open(t.Context(), cfg))
		defer func() { must.Succeed(t, s.Close()) }()
		expect := func(when string, want blob.Usage) {
			t.Helper()
			synctest.Wait()
			if got, err := s.Usage(t.Context()); err != nil || got != want {
				t.Errorf("%s: %+v, %v; want %+v", when, got, err, want)
			}
		}
		want := blob.Usage{TotalBytes: 770, FreeBytes: 60, UsedBytes: 55, Content: 44, Blobs: 33, Staged: 22, FreeingBytes: 11}
		expect("both disks", want)
		if d := stateOf(t, s, m.paths[1]); d.Blobs != 30 {
			t.Errorf("the full disk is %+v", d)
		}
		full.err = fs.ErrUnavailable
		expect("one disk does not tell", home.usage)
		full.err, home.err = nil, fs.ErrUnavailable
		if _, err := s.Usage(t.Context()); !errors.Is(err, fs.ErrUnavailable) {
			t.Errorf("the home disk does not tell: %v", err)
		}
		home.err = nil
		must.Succeed(t, s.Change(m.paths[0], fs.DiskDrain))
		want.TotalBytes, want.FreeBytes, want.FreeingBytes, want.ReadOnly = 700, 0, 10, true
		expect("the home disk is drained", want)
		home.closeErr = fs.ErrCorrupt
		if err := s.Close(); !errors.Is(err, fs.ErrCorrupt) {
			t.Errorf("close: %v", err)
		}
		home.closeErr = nil
		s = must.Get(Open(t.Context(), cfg))
		expect("after a restart", want)
	})
}

func TestDatasetAtItsQuota_DoesNotMakeItsPoolSeemFull(t *testing.T) {
	var spaces filesystemSpaces
	for _, free := range []uint64{0, 90, 10} {
		spaces.add(7, fs.ClassSpace{TotalBytes: 100, FreeBytes: free})
	}
	if len(spaces) != 1 || spaces[0].FreeBytes != 90 {
		t.Errorf("the pool has %+v", spaces)
	}
}
