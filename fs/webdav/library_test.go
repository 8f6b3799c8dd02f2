package webdav

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"testing"
	"time"

	"golang.org/x/net/webdav"

	"dfs/fs"
)

// These tests fail when golang.org/x/net/webdav no longer needs one of our workarounds.

type unavailableFS struct{ webdav.FileSystem }

func (unavailableFS) OpenFile(context.Context, string, int, os.FileMode) (webdav.File, error) {
	return nil, fs.ErrUnavailable
}

func TestLibrary_ReportsAnyErrorAsNotFound(t *testing.T) {
	w := httptest.NewRecorder()
	h := webdav.Handler{FileSystem: unavailableFS{webdav.NewMemFS()}, LockSystem: webdav.NewMemLS()}
	h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/f", nil))
	if w.Code != http.StatusNotFound {
		t.Errorf("status %d: check whether response.WriteHeader still has to correct statuses", w.Code)
	}
}

func TestLibrary_HasLockTokensThatCanBeGuessed(t *testing.T) {
	token, err := webdav.NewMemLS().Create(time.Now(), webdav.LockDetails{Root: "/f", Duration: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := strconv.ParseUint(token, 10, 64); err != nil {
		t.Errorf("the token %q is no counter: check whether locks still has to sign tokens", token)
	}
}
