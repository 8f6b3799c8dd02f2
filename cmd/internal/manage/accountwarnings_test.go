package manage

import (
	"context"
	"maps"
	"strings"
	"testing"

	"dfs/fs"
)

// lateTree is a cluster in which a mount has not committed some files yet.
type lateTree struct{ committed, unflushed map[string]fs.FileType }

func (c lateTree) Explain(_ context.Context, path string) (*fs.Explanation, error) {
	if kind, ok := c.committed[path]; ok {
		return &fs.Explanation{Attr: fs.Attr{Type: kind}}, nil
	}
	return nil, fs.ErrNotExist
}

func (c lateTree) DiskUsage(ctx context.Context, r fs.DiskUsageRequest) (*fs.DiskUsage, error) {
	if r.Flush {
		maps.Copy(c.committed, c.unflushed)
	}
	_, err := c.Explain(ctx, r.Path)
	return nil, err
}

func TestAccount_WithoutItsDirectoryGetsAWarning(t *testing.T) {
	for dir, want := range map[string]string{"": "", "/dir": "", "/new": "", "/typo": "does not exist", "/link": "not a directory"} {
		c := lateTree{map[string]fs.FileType{"/dir": fs.TypeDir, "/link": fs.TypeSymlink}, map[string]fs.FileType{"/new": fs.TypeDir}}
		got := strings.Join(AccountWarnings(t.Context(), c, &fs.Account{Name: "a", Directory: dir}), "")
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q: %q, want %q", dir, got, want)
		}
	}
}
