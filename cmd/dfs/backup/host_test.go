package backup

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"dfs/test/must"
)

func TestHost_StaysWithADirectoryButNotWithItsCopy(t *testing.T) {
	d, own := openDir(t), must.Get(os.Hostname())
	file := filepath.Join(d.path, hostFile)
	if host := must.Get(d.Host(t.Context())); host != own {
		t.Errorf("a place that has not begun is on %q", host)
	}
	if _, err := os.Stat(file); err == nil {
		t.Error("a place that has not begun was written to")
	}
	create(t, d, newWorld(t), 1)
	must.Get(d.Host(t.Context()))
	stored := append(bytes.TrimSuffix(must.Get(os.ReadFile(file)), []byte(own+"\n")), "first-container\n"...)
	must.Succeed(t, os.WriteFile(file, stored, 0o600))
	if host := must.Get(d.Host(t.Context())); host != "first-container" {
		t.Errorf("the place has moved to %q", host)
	}
	other := t.TempDir()
	must.Succeed(t, os.CopyFS(other, os.DirFS(d.path)))
	if host := must.Get(must.Get(Open(t.Context(), other)).Host(t.Context())); host != own {
		t.Errorf("the copy is on %q", host)
	}
	must.Succeed(t, os.WriteFile(file+".copy", stored, 0o600))
	must.Succeed(t, os.Rename(file+".copy", file))
	if host := must.Get(d.Host(t.Context())); host != own {
		t.Errorf("a copy in a directory with the same inode number is on %q", host)
	}
}

func TestHost_OfABucketIsItsServer(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_ENDPOINT_URL", "http://user:password@127.0.0.1:9000")
	if host := must.Get(must.Get(Open(t.Context(), "s3://b/p")).Host(t.Context())); host != "127.0.0.1:9000" {
		t.Errorf("the host is %q", host)
	}
}
