package randomreads

import (
	"testing"

	"dfs/blob"
	"dfs/fs/fusefs/internal/mounthelper"
)

func TestRandomReads_MakeTheKernelReadARegionAfterSomeChunks(t *testing.T) {
	var r History
	started, busy := 0, false
	read := func(region, chunk uint64) int {
		before := started
		r.add(region*mounthelper.RegionBytes+chunk*blob.ChunkSize+4096, 5, func() bool {
			if !busy {
				started++
			}
			return !busy
		})
		return started - before
	}
	for chunk := range uint64(mounthelper.RegionBytes / blob.ChunkSize) {
		want := 0
		if n := chunk + 1; n == 8 || n == 16 || n == 32 || n == 64 {
			want = 1
		}
		if got := read(3, chunk) + read(3, chunk); got != want {
			t.Errorf("%d starts after %d chunks, want %d", got, chunk+1, want)
		}
	}
	for chunk := range uint64(7) {
		if read(4, chunk) > 0 {
			t.Errorf("another region is read after %d chunks", chunk+1)
		}
	}
	busy = true
	read(4, 20)
	busy = false
	if read(4, 30) != 1 {
		t.Error("a region that was due while the kernel was busy is not read later")
	}
	for chunk := range uint64(64) {
		if read(5, chunk) > 0 {
			t.Error("more regions are read than fit into memory")
		}
	}
}
