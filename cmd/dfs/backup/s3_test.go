package backup

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"dfs/test/must"
	"dfs/test/tier"
)

// proxy runs a proxy before the S3 server that clients find. It responds a request by itself if
// reply returns true.
func proxy(t *testing.T, reply func(w http.ResponseWriter, r *http.Request) bool) {
	t.Helper()
	to, err := url.Parse(os.Getenv("AWS_ENDPOINT_URL"))
	if err != nil {
		t.Fatal(err)
	}
	forward := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(to)
		r.Out.Host = r.In.Host // it is signed
	}}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !reply(w, r) {
			forward.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(s.Close)
	t.Setenv("AWS_ENDPOINT_URL", s.URL)
}

func fail(w http.ResponseWriter, status int, code string) bool {
	w.WriteHeader(status)
	_, _ = io.WriteString(w, "<Error><Code>"+code+"</Code><Message>as the test wants it</Message></Error>") // the client may have gone
	return true
}

func openS3(t *testing.T, place string) *Repository {
	t.Helper()
	return must.Get(Open(t.Context(), place))
}

func TestS3_DumpLargerThanOnePartIsStoredWhole(t *testing.T) {
	tier.Slow.Test(t)
	place, path := startS3(t)
	d, w := repository{openS3(t, place), path}, newWorld(t)
	random := rand.NewChaCha8([32]byte{})
	for i := range 90 {
		ino := w.write(w.fs.Root(), strconv.Itoa(i), 0o644, 0, nil)
		for j := range 4 {
			value := make([]byte, 60_000)
			_, _ = random.Read(value) // it never fails
			must.Succeed(w.t, w.fs.Setxattr(t.Context(), ino, "user."+strconv.Itoa(j), value, 0))
		}
	}
	if info, err := os.Stat(filepath.Join(path, dumpsDir, w.backUpAsDump(d))); err != nil || info.Size() < 20<<20 {
		t.Errorf("the dump: %+v, %v", info, err)
	}
	fresh := newWorld(t)
	fresh.restore(d.Repository, "")
	requireEqual(t, fresh.list(), w.list())
}

func TestS3_ListHasMoreThanOnePage(t *testing.T) {
	place, path := startS3(t)
	if err := os.MkdirAll(filepath.Join(path, blobsDir), 0o700); err != nil {
		t.Fatal(err)
	}
	const n = 2500 // a page has 1000
	for i := range n {
		if err := os.WriteFile(filepath.Join(path, blobsDir, strconv.Itoa(10_000+i)), []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	found := 0
	for o, err := range openS3(t, place).list(t.Context(), blobsDir) {
		if want := fmt.Sprintf("%s/%d", blobsDir, 10_000+found); err != nil || o.name != want || o.size != 1 {
			t.Fatalf("%+v, %v; want %s", o, err, want)
		}
		found++
	}
	if found != n {
		t.Errorf("listed %d objects, want %d", found, n)
	}
}

func TestS3_FailuresOfTheServerAreRepeated(t *testing.T) {
	tier.Slow.Test(t)
	place, path := startS3(t)
	var requests atomic.Int32
	proxy(t, func(w http.ResponseWriter, _ *http.Request) bool {
		return requests.Add(1)%3 == 1 && fail(w, http.StatusServiceUnavailable, "SlowDown")
	})
	d, w := repository{openS3(t, place), path}, newWorld(t)
	w.write(w.fs.Root(), "f", 0o644, 0, make([]byte, 100_000))
	create(t, d, w, 1)
	requireWhole(t, d)
}

func TestS3_BrokenDownloadIsContinued(t *testing.T) {
	place, _ := startS3(t)
	data := bytes.Repeat([]byte("0123456789abcdef"), 10_000)
	if err := openS3(t, place).put(t.Context(), "f", bytes.NewReader(data)); err != nil {
		t.Fatal(err)
	}
	var requests atomic.Int32
	proxy(t, func(w http.ResponseWriter, r *http.Request) bool {
		cut := int(requests.Add(1))
		if cut > 3 {
			return false
		}
		off := (cut - 1) * 1000
		if got := r.Header.Get("Range"); off > 0 && got != fmt.Sprintf("bytes=%d-", off) {
			t.Errorf("request %d has the range %q, but begins at %d", cut, got, off)
		}
		w.Header().Set("Content-Length", strconv.Itoa(len(data)-off))
		_, _ = w.Write(data[off : off+1000]) // then the server closes the connection, because the rest is missing
		return true
	})
	if got, err := openS3(t, place).read(t.Context(), "f"); err != nil || !bytes.Equal(got, data) {
		t.Errorf("read %d bytes, %v; want %d", len(got), err, len(data))
	}
}

func TestS3_RestoreNeedsNoPermissionToWrite(t *testing.T) {
	place, path := startS3(t)
	w := newWorld(t)
	w.write(w.fs.Root(), "f", 0o644, 0, make([]byte, 100_000))
	create(t, repository{openS3(t, place), path}, w, 1)
	proxy(t, func(w http.ResponseWriter, r *http.Request) bool {
		return r.Method != http.MethodGet && fail(w, http.StatusForbidden, "AccessDenied")
	})
	fresh := newWorld(t)
	fresh.restore(openS3(t, place), "")
	requireEqual(t, fresh.list(), w.list())
	if _, err := tryCreate(t.Context(), openS3(t, place), w, 1); err == nil ||
		!strings.Contains(err.Error(), "the credentials must permit") {
		t.Errorf("a backup without permission to write: %v", err)
	}
}

func TestS3_ErrorsSayWhatToDo(t *testing.T) {
	place, _ := startS3(t)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_MAX_ATTEMPTS", "2")
	for _, c := range []struct{ place, name, value, want string }{
		{"s3://", "", "", "names no bucket"},
		{"s3://missing/backups", "", "", "the bucket missing does not exist; create it"},
		{place, "AWS_SECRET_ACCESS_KEY", "wrong", "check AWS_ACCESS_KEY_ID"},
		{place, "AWS_ACCESS_KEY_ID", "", "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE"},
		{place, "AWS_ENDPOINT_URL", "http://127.0.0.1:1", "connection refused"},
	} {
		t.Run(c.want, func(t *testing.T) {
			if c.name != "" {
				t.Setenv(c.name, c.value)
			}
			r, err := Open(t.Context(), c.place)
			if err == nil {
				_, err = tryCreate(t.Context(), r, nil, 1)
			}
			t.Log(err)
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%v, want: %s", err, c.want)
			}
		})
	}
}
