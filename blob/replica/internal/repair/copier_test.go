package repair

import (
	"testing"

	"dfs/fs"
)

func TestClaim_CoversEachOfItsBlobs(t *testing.T) {
	c, first, second, other := &Copier{}, fs.BlobID{Counter: 1}, fs.BlobID{Counter: 2}, fs.BlobID{Counter: 3}
	if !c.claim(first, second) || c.claim(second) || c.claim(other, first) {
		t.Error("not exactly one task has claimed each blob")
	}
	if c.release(first, second); !c.claim(second) || !c.claim(other, first) {
		t.Error("a blob is still claimed")
	}
}
