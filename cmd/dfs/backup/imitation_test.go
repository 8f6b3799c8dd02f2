package backup

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"dfs/test/must"
)

// imitation is a bucket in memory, in the place of the HTTP client. So it needs no network, and
// works with fake time. It is as strict as Google about signatures, and wants checksums as a bucket
// with object lock does.
type imitation struct {
	mu      sync.Mutex
	objects map[string]imitated
	parts   map[string][]byte
	// rule returns the code of an error, or "". It may set headers of the reply.
	rule func(r *http.Request, key string, reply http.Header) string
}

type imitated struct {
	data     []byte
	modified time.Time
}

// imitate runs a test with fake time and an empty bucket.
func imitate(t *testing.T, test func(*testing.T, *imitation)) {
	for name, value := range map[string]string{"ENDPOINT_URL": "http://localhost:1", "ACCESS_KEY_ID": "a",
		"SECRET_ACCESS_KEY": "b", "EC2_METADATA_DISABLED": "true", "PROFILE": "", "CA_BUNDLE": "",
		"CONFIG_FILE": os.DevNull, "SHARED_CREDENTIALS_FILE": os.DevNull} {
		t.Setenv("AWS_"+name, value)
	}
	synctest.Test(t, func(t *testing.T) {
		test(t, &imitation{objects: map[string]imitated{}, parts: map[string][]byte{},
			rule: func(*http.Request, string, http.Header) string { return "" }})
	})
}

// open returns a repository whose uploads have at most three parts, usually of 1 MiB.
func (m *imitation) open(t *testing.T) repository {
	b := must.Get(openBucket(t.Context(), "s3://bucket"))
	b.client = s3.New(b.client.Options(), func(o *s3.Options) { o.HTTPClient = m })
	b.uploads = transfermanager.New(b.client, func(o *transfermanager.Options) {
		o.RequestChecksumCalculation = b.client.Options().RequestChecksumCalculation
		o.MaxUploadParts, o.PartSizeBytes, o.MultipartUploadThreshold = 3, 1<<20, 1<<20
	})
	return repository{Repository: &Repository{objects: b}}
}

func (m *imitation) Do(r *http.Request) (*http.Response, error) {
	var body []byte
	if r.Body != nil {
		body = must.Get(io.ReadAll(r.Body))
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	w := httptest.NewRecorder()
	w.Header().Set("Date", time.Now().UTC().Format(http.TimeFormat))
	key, query := strings.TrimPrefix(strings.TrimPrefix(r.URL.Path, "/bucket"), "/"), r.URL.Query()
	o, exists := m.objects[key]
	switch code, sum := m.rule(r, key, w.Header()), md5.Sum(body); {
	case code != "":
		fail(w, http.StatusForbidden, code)
	case strings.Contains(r.Header.Get("Authorization"), "accept-encoding"), query.Has("x-id"):
		fail(w, http.StatusForbidden, "SignatureDoesNotMatch")
	case r.Method == http.MethodPut && r.Header.Get("Content-MD5") != base64.StdEncoding.EncodeToString(sum[:]):
		fail(w, http.StatusBadRequest, "InvalidRequest")
	case query.Has("uploads"):
		fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
	case query.Has("partNumber"):
		m.parts[query.Get("partNumber")] = body
	case r.Method == http.MethodPost:
		m.objects[key] = imitated{bytes.Join([][]byte{m.parts["1"], m.parts["2"], m.parts["3"]}, nil), time.Now()}
		fmt.Fprint(w, "<CompleteMultipartUploadResult></CompleteMultipartUploadResult>")
	case r.Method == http.MethodPut:
		m.objects[key] = imitated{body, time.Now()}
	case r.Method == http.MethodDelete:
		delete(m.objects, key)
	case key == "":
		m.list(w, query.Get("prefix"))
	case !exists:
		fail(w, http.StatusNotFound, "NoSuchKey")
	case r.Method == http.MethodGet:
		must.Get(w.Write(o.data))
	}
	reply := w.Result()
	reply.Request = r
	return reply, nil
}

func (m *imitation) list(w io.Writer, prefix string) {
	fmt.Fprint(w, "<ListBucketResult><IsTruncated>false</IsTruncated>")
	for _, key := range slices.Sorted(maps.Keys(m.objects)) {
		if o := m.objects[key]; strings.HasPrefix(key, prefix) {
			fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size><LastModified>%s</LastModified></Contents>",
				key, len(o.data), o.modified.UTC().Format(time.RFC3339))
		}
	}
	fmt.Fprint(w, "</ListBucketResult>")
}

// age makes all objects older. Days of fake time would cost many keepalives of a world.
func (m *imitation) age(by time.Duration) {
	for key, o := range m.objects {
		m.objects[key] = imitated{o.data, o.modified.Add(-by)}
	}
}

// refuse sets a rule.
func (m *imitation) refuse(code string, when func(r *http.Request, key string) bool) {
	m.rule = func(r *http.Request, key string, _ http.Header) string {
		if when(r, key) {
			return code
		}
		return ""
	}
}

func (m *imitation) usedBytes() (n int64) {
	for _, o := range m.objects {
		n += int64(len(o.data))
	}
	return n
}
