package access

import (
	"testing"

	"dfs/fs"
)

// A cluster that was restored from a backup gives a Version to other content than its original did.
func TestETag_DiffersInARestoredCluster(t *testing.T) {
	original, restored := fs.Attr{Ino: 5, Version: 2, Ctime: 1000}, fs.Attr{Ino: 5, Version: 2, Ctime: 2000}
	if ETag(&original) == ETag(&restored) {
		t.Errorf("both have the ETag %s", ETag(&original))
	}
}
