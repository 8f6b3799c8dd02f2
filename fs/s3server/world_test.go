package s3server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"

	"dfs/blob/memstore"
	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/vfs"
	"dfs/raftmeta/memleader"
	"dfs/raftmeta/state"
)

// world is a cluster of one node in memory, with an S3 server and a mount. All tests share it.
// Each has a bucket of its own.
var world struct {
	meta  *memleader.Cluster
	mount *vfs.FS
	addr  string
	store *memstore.Store
	known *access.Accounts
}

// accounts are those of the cluster. The secret of each is as in secretOf.
var accounts = []fs.Account{
	{Name: "root", User: "root", Root: true},
	{Name: "alice", Root: true, Directory: "/accounts"},
	{Name: "guest", User: "root", Root: true, ReadOnly: true},
	{Name: "nobody", UID: 65534, GID: 65534},
	{Name: "limited", UID: limitedUID, GID: limitedUID},
}

// limitedUID is a user who owns no data between tests, so that a test can give him a quota.
const limitedUID = 4000

func secretOf(account string) string { return account + "-has-a-secret" }

func TestMain(m *testing.M) {
	code, err := serveWhile(m.Run)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

func serveWhile(run func() int) (code int, err error) {
	known := access.NewAccounts(func(context.Context) ([]fs.Account, error) {
		list := slices.Clone(accounts)
		for i := range list {
			list[i].Secret = fs.Secret(secretOf(list[i].Name))
		}
		return list, nil
	})
	if world.meta, err = memleader.New(memleader.Config{Nodes: []fs.NodeInfo{{ID: "n1"}}}); err != nil {
		return 0, err
	}
	defer world.meta.Close()
	store := memstore.New(memstore.Config{Node: "n1"})
	world.store, world.known = store, known
	var engines [2]*vfs.FS
	for i := range engines {
		engines[i], err = vfs.New(context.Background(), vfs.Config{OpTimeout: 10 * time.Second, WriteThrough: i == 0},
			world.meta.Mount(nil), store)
		if err != nil {
			return 0, err
		}
		defer func() { err = errors.Join(err, engines[i].Close(context.Background())) }()
	}
	world.mount = engines[1]
	if _, err := world.mount.Mkdir(context.Background(), vfs.Caller{}, fs.RootIno, "accounts", 0o755); err != nil {
		return 0, err
	}
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	world.addr = port.Addr().String()
	if err := port.Close(); err != nil {
		return 0, err
	}
	ctx, stop := context.WithCancel(context.Background())
	ready, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		ended <- Run(ctx, Config{Addr: world.addr, FS: engines[0], Accounts: known, Ready: func() {
			close(ready)
		}, Logger: slog.New(slog.DiscardHandler)})
	}()
	select {
	case <-ready:
		code = run()
		web.CloseIdleConnections() // the server would wait for one that has never carried a request
	case err := <-ended:
		stop()
		return 0, err
	}
	stop()
	return code, <-ended
}

// web has the connections of all clients.
var web = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 16}}

// client returns a client for an account, whose secret is as in secretOf.
func client(account string) *s3.Client {
	return s3.New(s3.Options{
		BaseEndpoint: aws.String("http://" + world.addr), Region: "us-east-1", UsePathStyle: true, RetryMaxAttempts: 1,
		HTTPClient: web,
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: account, SecretAccessKey: secretOf(account)}, nil
		}),
	})
}

// bucket is a new bucket that the account root uses.
type bucket struct {
	*s3.Client
	t    *testing.T
	name *string
	dir  fs.Ino
}

var buckets atomic.Int32 // how many there are

func newBucket(t *testing.T) *bucket {
	t.Helper()
	b := &bucket{client("root"), t, aws.String(fmt.Sprintf("b%d", buckets.Add(1))), 0}
	if _, err := b.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: b.name}); err != nil {
		t.Fatal(err)
	}
	a, err := world.mount.Lookup(t.Context(), fs.RootIno, *b.name)
	if err != nil {
		t.Fatal(err)
	}
	b.dir = a.Ino
	return b
}

func (b *bucket) put(key, content string) *s3.PutObjectOutput {
	b.t.Helper()
	out, err := b.PutObject(b.t.Context(), &s3.PutObjectInput{Bucket: b.name, Key: &key, Body: strings.NewReader(content)})
	if err != nil {
		b.t.Fatal(err)
	}
	return out
}

// get returns an object and its content.
func (b *bucket) get(key string) (*s3.GetObjectOutput, string) {
	b.t.Helper()
	out, err := b.GetObject(b.t.Context(), &s3.GetObjectInput{Bucket: b.name, Key: &key})
	if err != nil {
		b.t.Fatal(err)
	}
	defer out.Body.Close()
	text, err := io.ReadAll(out.Body)
	if err != nil {
		b.t.Fatal(err)
	}
	return out, string(text)
}

// open opens a file through the mount.
func (b *bucket) open(path string, flags uint32) (fs.Attr, *vfs.Handle) {
	b.t.Helper()
	a := fs.Attr{Ino: b.dir}
	var err error
	for name := range strings.SplitSeq(path, "/") {
		if a, err = world.mount.Lookup(b.t.Context(), a.Ino, name); err != nil {
			b.t.Fatal(err)
		}
	}
	a, h, _, err := world.mount.Open(b.t.Context(), a.Ino, flags)
	if err != nil {
		b.t.Fatal(err)
	}
	return a, h
}

// content reads a file through the mount.
func (b *bucket) content(path string) []byte {
	b.t.Helper()
	a, h := b.open(path, syscall.O_RDONLY)
	defer h.Release()
	p := make([]byte, a.Size)
	for n := 0; n < len(p); {
		k, err := h.Read(b.t.Context(), p[n:], uint64(n))
		if err != nil || k == 0 {
			b.t.Fatalf("read %d: %v", k, err)
		}
		n += k
	}
	return p
}

// write overwrites a file through the mount.
func (b *bucket) write(path, content string) {
	b.t.Helper()
	_, h := b.open(path, syscall.O_RDWR|syscall.O_TRUNC)
	defer h.Release()
	if _, err := h.Write(b.t.Context(), []byte(content), 0); err != nil {
		b.t.Fatal(err)
	}
}

// refused fails the test unless err is a reply with this code.
func refused(t *testing.T, what string, err error, code string) {
	t.Helper()
	if answer, ok := errors.AsType[smithy.APIError](err); !ok || answer.ErrorCode() != code {
		t.Errorf("%s: %v, want %s", what, err, code)
	}
}

// liveBytes returns how much file data the cluster has.
func liveBytes(t *testing.T) (n uint64) {
	t.Helper()
	world.meta.View(func(v state.View) {
		s, err := v.Stats()
		if err != nil {
			t.Error(err)
		}
		n = uint64(s.LiveBytes)
	})
	return n
}

// noise returns n bytes that do not repeat.
func noise(n int) []byte {
	p := make([]byte, 0, n+8)
	for i := 0; len(p) < n; i++ {
		p = fmt.Appendf(p, "%08x", i)
	}
	return bytes.Clone(p[:n])
}
