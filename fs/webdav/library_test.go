package webdav

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"golang.org/x/net/webdav"

	"dfs/fs"
)

// These tests fail when golang.org/x/net/webdav no longer needs one of our workarounds.

type unavailableFS struct{ webdav.FileSystem }

func (unavailableFS) OpenFile(context.Context, string, int, os.FileMode) (webdav.File, error) {
	return nil, fs.ErrUnavailable
}

func TestLibrary_ReportsAnyErrorAsNotFound(t *testing.T) {
	t.Parallel()
	w := httptest.NewRecorder()
	h := webdav.Handler{FileSystem: unavailableFS{webdav.NewMemFS()}, LockSystem: webdav.NewMemLS()}
	h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/f", nil))
	if w.Code != http.StatusNotFound {
		t.Errorf("status %d: check whether response.WriteHeader still has to correct statuses", w.Code)
	}
}

func TestLibrary_HasNoSharedLocks(t *testing.T) {
	t.Parallel()
	w := httptest.NewRecorder()
	h := webdav.Handler{FileSystem: webdav.NewMemFS(), LockSystem: webdav.NewMemLS()}
	h.ServeHTTP(w, httptest.NewRequest("LOCK", "/f", strings.NewReader(sharedLock)))
	if w.Code != http.StatusNotImplemented {
		t.Errorf("status %d: check whether the locks of the library can replace lockTable", w.Code)
	}
}
