package blob_test

import (
	"math"
	"testing"

	"dfs/blob"
	"dfs/fs"
)

func TestJustBelow_IsThePreviousID(t *testing.T) {
	for id, want := range map[fs.BlobID]fs.BlobID{
		{Session: 2, Counter: 1}: {Session: 2},
		{Session: 2}:             {Session: 1, Counter: math.MaxUint64},
	} {
		if got := blob.JustBelow(id); got != want {
			t.Errorf("below %v is %v, want %v", id, got, want)
		}
	}
}
