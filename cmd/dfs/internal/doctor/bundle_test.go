package doctor

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/cluster"
	"dfs/cluster/pki"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/admintest"
	"dfs/cmd/dfs/internal/paths"
	"dfs/cmd/internal/config"
)

// unpack returns the files in a bundle.
func unpack(t *testing.T, data []byte) map[string]string {
	t.Helper()
	zipped, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for r := tar.NewReader(zipped); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}
		files[strings.TrimPrefix(h.Name, "dfs-bundle/")] = string(text)
	}
}

func TestBundle_ContainsWhatIsAvailableButNoSecrets(t *testing.T) {
	defer func(old string) { paths.Mountinfo = old }(paths.Mountinfo)
	paths.Mountinfo = os.DevNull // probing the mounts of other tests would make their umount(2) fail
	dir := t.TempDir()
	conf, log, broken, alias := filepath.Join(dir, "node.yaml"), filepath.Join(dir, "log"),
		filepath.Join(dir, "broken.yaml"), filepath.Join(dir, "alias.yaml")
	for path, text := range map[string]string{
		conf:   "# hush-1\nlisten: 10.0.0.1\njoin-token: hush-2\nrest: {Api-Key: [hush-3], name: x} # hush-4\n",
		log:    strings.Repeat("a line of the log\n", 1<<17),
		broken: "a: b: hush-5",
		alias:  "x: &a hush-6\ntoken: *a\n",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = w.Write([]byte("dfs_up_for " + r.URL.Path))
	}))
	defer srv.Close()
	a := &admin.Options{Admin: config.Admin{Addr: "127.0.0.1:1", Timeout: 2 * time.Second}} // nobody listens there
	b := &bundle{metrics: []string{strings.TrimPrefix(srv.URL, "http://"), "127.0.0.1:1"}, configs: []string{conf, broken,
		alias}, logs: []string{log, filepath.Join(dir, "none")}, dir: dir}
	path := filepath.Join(dir, "out.tar.gz")
	if err := bundleInto(t.Context(), a, b, path, nil); err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	files := unpack(t, data)
	for name, want := range map[string]string{
		"version.txt": "", "doctor.txt": "no node answers", "machine.json": "OpenFiles", "metrics-0.txt": "dfs_up_for /metrics",
		"config-0.yaml": "listen: 10.0.0.1", "log-0.txt": "a line of the log", "errors.txt": "cluster: ",
	} {
		if text, ok := files[name]; !ok || !strings.Contains(text, want) {
			t.Errorf("%s: %q is missing: %.200s", name, want, text)
		}
	}
	for _, want := range []string{"metrics-1.txt", "config-1.yaml", "config-2.yaml", "log-1.txt"} {
		if !strings.Contains(files["errors.txt"], want) || files[want] != "" {
			t.Errorf("%s is not said to be missing: %s", want, files["errors.txt"])
		}
	}
	for name, text := range files {
		if strings.Contains(text, "hush") {
			t.Errorf("%s gives a secret away: %.300s", name, text)
		}
	}
	if l := files["log-0.txt"]; len(l) > logTailBytes || !strings.HasPrefix(l, "a line") {
		t.Errorf("%d bytes of log that begin with %.20q", len(l), l)
	}
	if err := bundleInto(t.Context(), a, b, path, nil); !errors.Is(err, os.ErrExist) {
		t.Errorf("an existing file: %v", err)
	}
	if again, err := os.ReadFile(path); err != nil || !bytes.Equal(again, data) {
		t.Errorf("the existing file was changed: %v", err)
	}
}

func TestBundle_ScrapesOverTLS(t *testing.T) {
	ca := admintest.NewCA(t)
	metrics := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		text := "dfs_plain 1\n"
		if r.TLS != nil {
			text = "dfs_secure 1\n"
		}
		_, _ = io.WriteString(w, text) // the test checks the response
	})
	ln, err := cluster.ListenHTTP(t.Context(), "127.0.0.1:0", false, nil, "--metrics", nil)
	if err != nil {
		t.Fatal(err)
	}
	mount, done := cluster.HTTPServer(metrics, nil), make(chan error, 1)
	go func() { done <- mount.Serve(ln) }()
	defer func() {
		_ = mount.Close() // errors do not matter after the test
		<-done
	}()
	out := filepath.Join(t.TempDir(), "b.tar.gz")
	a := &admin.Options{Admin: config.Admin{Addr: "127.0.0.1:1", Timeout: 2 * time.Second,
		TLS: config.TLS{Dir: admintest.Issued(t, ca, pki.RoleAdmin)}}}
	b := &bundle{metrics: []string{admintest.ServeTLS(t, ca, metrics), ln.Addr().String()}, dir: t.TempDir()}
	if err := bundleInto(t.Context(), a, b, out, nil); err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(out)
	if err != nil {
		t.Fatal(err)
	}
	files := unpack(t, data)
	if a, b := files["metrics-0.txt"], files["metrics-1.txt"]; a != "dfs_secure 1\n" || b != "dfs_plain 1\n" {
		t.Errorf("a node's metrics are %q, a mount's %q", a, b)
	}
}
