package access

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http/httptest"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/raftmeta/state"
)

// directory is the list of accounts that a cluster has.
type directory struct {
	list  []fs.Account
	err   error
	delay time.Duration
	asked atomic.Int32
}

func (d *directory) source(ctx context.Context) ([]fs.Account, error) {
	d.asked.Add(1)
	list, err := slices.Clone(d.list), d.err
	select {
	case <-time.After(d.delay):
		return list, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

const aliceSecret = "alice-has-a-secret-here"

func alice() fs.Account {
	return fs.Account{Name: "alice", Secret: aliceSecret, Directory: "/users/alice", UID: 7, GID: 8, Groups: []uint32{8}}
}

// bySecret logs in with a bearer token.
func bySecret(l *Login, secret string) error {
	r := httptest.NewRequest("GET", "http://127.0.0.1/", nil)
	r.Header.Set("Authorization", "Bearer "+secret)
	_, err := l.Account(r)
	return err
}

func TestRemovedAccount_CannotLogInAfterASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &directory{list: []fs.Account{alice()}}
		l := &Login{Accounts: NewAccounts(d.source)}
		if err := bySecret(l, aliceSecret); err != nil {
			t.Fatal(err)
		}
		a, err := l.Accounts.Find(t.Context(), "alice")
		if err != nil || a.valid(t.Context()) != nil {
			t.Fatalf("%+v, %v", a, err)
		}
		d.list[0].Secret += "-new"
		time.Sleep(accountsAge)
		if err := bySecret(l, aliceSecret); !errors.Is(err, ErrWrongLogin) {
			t.Errorf("the old secret after a reset: %v", err)
		}
		if err := a.valid(t.Context()); !errors.Is(err, fs.ErrPermission) {
			t.Errorf("an upload that began before the reset: %v", err)
		}
		d.list = nil
		time.Sleep(accountsAge)
		if err := bySecret(l, aliceSecret+"-new"); !errors.Is(err, ErrWrongLogin) {
			t.Errorf("a removed account: %v", err)
		}
	})
}

// A list may arrive late. Then it is already old, and a later request needs a new one.
func TestAccounts_AListIsAsOldAsTheQuestion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &directory{list: []fs.Account{alice()}, delay: 2 * accountsAge}
		a := NewAccounts(d.source)
		if found, err := a.Find(t.Context(), "alice"); found == nil || err != nil {
			t.Fatal(found, err)
		}
		d.list = nil
		if found, err := a.Find(t.Context(), "alice"); found != nil || err != nil {
			t.Errorf("found %+v, %v", found, err)
		}
	})
}

func TestManyRequests_AskTheClusterOnceASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, failure := range []error{nil, fs.ErrNotLeader} {
			d := &directory{list: []fs.Account{alice()}, err: failure, delay: accountsAge / 2}
			a := NewAccounts(d.source)
			var all sync.WaitGroup
			for range 100 {
				all.Go(func() {
					if found, err := a.Find(t.Context(), "alice"); (found == nil) != (failure != nil) || failure != nil &&
						!errors.Is(err, fs.ErrUnavailable) {
						t.Errorf("found %+v, %v", found, err)
					}
				})
			}
			all.Wait()
			if n := d.asked.Load(); n != 1 {
				t.Errorf("the cluster was asked %d times", n)
			}
		}
	})
}

// Anything that shows a wrong secret is refused, whatever else it has.
func TestLogin_FindsOutWhoSendsARequest(t *testing.T) {
	root := alice()
	root.Name, root.Secret, root.Directory, root.Root = "root", "root-has-a-secret-here", "", true
	d := &directory{list: []fs.Account{alice(), root, {Name: "blank"}}}
	for _, c := range []struct {
		what     string
		header   string // Authorization
		role     string // of the certificate; "-": TLS without one
		required bool
		proxy    string // a header
		want     Account
		err      error
	}{
		{what: "token", header: "bearer " + aliceSecret, want: Account{Name: "alice", Directory: "/users/alice",
			User: User{UID: 7}}},
		{what: "password", header: "Basic YWxpY2U6YWxpY2UtaGFzLWEtc2VjcmV0LWhlcmU=",
			want: Account{Name: "alice", Directory: "/users/alice", User: User{UID: 7}}},
		{what: "password of another account", header: "Basic cm9vdDphbGljZS1oYXMtYS1zZWNyZXQtaGVyZQ==", err: ErrWrongLogin},
		{what: "account without a secret", header: "Basic Ymxhbms6", err: ErrWrongLogin},
		{what: "empty token", header: "Bearer ", err: ErrWrongLogin},
		{what: "unknown scheme", header: "Digest " + aliceSecret, err: ErrWrongLogin},
		{what: "wrong token with a certificate", header: "Bearer x", role: "mount", err: ErrWrongLogin},
		{what: "token with TLS", header: "Bearer root-has-a-secret-here", role: "-",
			want: Account{Name: "root", User: User{UID: 5, Root: true}}},
		{what: "TLS only", role: "-", err: ErrNoLogin},
		{what: "certificate of the account", role: "account", want: Account{Name: "alice", Directory: "/users/alice",
			User: User{UID: 7}}},
		{what: "certificate of a mount", role: "mount?subtree=%2Fwww&ro=1", required: true,
			want: Account{Directory: "/www", ReadOnly: true, User: User{UID: 5, Root: true}}},
		{what: "certificate of an operator", role: "admin", want: Account{NoFiles: true, User: User{UID: 5, Root: true}}},
		{what: "certificate without a role", role: "none", err: fs.ErrPermission},
		{what: "local user", want: Account{User: User{UID: 5, Root: true}}},
		{what: "local user who needs an account", required: true, err: ErrNoLogin},
		{what: "forwarded", proxy: "X-Forwarded-For", err: ErrNoLogin},
		{what: "forwarded with only its scheme", proxy: "x-forwarded-proto", err: ErrNoLogin},
		{what: "forwarded with the certificate of a mount", proxy: "Via", role: "mount", err: ErrNoLogin},
		{what: "forwarded with the certificate of an operator", proxy: "Forwarded", role: "admin", err: ErrNoLogin},
		{what: "forwarded with a token", proxy: "X-Real-IP", header: "Bearer " + aliceSecret,
			want: Account{Name: "alice", Directory: "/users/alice", User: User{UID: 7}}},
	} {
		l := &Login{Accounts: NewAccounts(d.source), Required: c.required, Owner: vfs.Caller{UID: 5}}
		r := httptest.NewRequest("GET", "http://127.0.0.1/", nil)
		if c.header != "" {
			r.Header.Set("Authorization", c.header)
		}
		if c.proxy != "" {
			r.Header.Set(c.proxy, "")
		}
		if c.role != "" {
			r.TLS = &tls.ConnectionState{}
		}
		if c.role != "" && c.role != "-" {
			uri, err := url.Parse("dfs://ca/role/" + c.role)
			if err != nil {
				t.Fatal(err)
			}
			leaf := &x509.Certificate{URIs: []*url.URL{uri}}
			leaf.Subject.CommonName = "alice"
			r.TLS.PeerCertificates = []*x509.Certificate{leaf}
		}
		got, err := l.Account(r)
		if !errors.Is(err, c.err) {
			t.Errorf("%s: %v, want %v", c.what, err, c.err)
		}
		if c.err == nil && (got.Name != c.want.Name || got.Directory != c.want.Directory ||
			got.ReadOnly != c.want.ReadOnly || got.NoFiles != c.want.NoFiles ||
			got.User.UID != c.want.User.UID || got.User.Root != c.want.User.Root) {
			t.Errorf("%s: %+v, want %+v", c.what, got, c.want)
		}
	}
}

func TestRevokedAccount_MayFinishADownloadButNoUpload(t *testing.T) {
	tree := &Tree{User: User{Root: true}, valid: func(context.Context) error { return fs.ErrPermission }}
	if err := tree.May(t.Context(), &fs.Attr{Ino: 5}, state.PermRead); err != nil {
		t.Errorf("read: %v", err)
	}
	if err := tree.May(t.Context(), &fs.Attr{Ino: 5}, state.PermWrite); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("write: %v", err)
	}
}

func TestCertificateOfARemovedAccount_DoesNotCountForItsSuccessor(t *testing.T) {
	removed := time.Date(2026, 3, 1, 12, 0, 0, 5e8, time.UTC)
	successor := alice()
	successor.CertificatesFrom = fs.TimeOf(removed)
	l := &Login{Accounts: NewAccounts((&directory{list: []fs.Account{successor}}).source)}
	for after, want := range map[time.Duration]error{-time.Minute: fs.ErrPermission, -time.Second: fs.ErrPermission,
		1: nil, time.Minute: nil} {
		issued := removed.Add(after).Truncate(time.Second)
		leaf := &x509.Certificate{URIs: []*url.URL{{Scheme: "dfs", Host: "ca", Path: "/role/account"}},
			NotBefore: issued.Add(-time.Hour), NotAfter: issued.AddDate(0, 0, 90)}
		leaf.Subject.CommonName = "alice"
		r := httptest.NewRequest("GET", "https://127.0.0.1/", nil)
		r.TLS.PeerCertificates = []*x509.Certificate{leaf}
		if _, err := l.Account(r); !errors.Is(err, want) {
			t.Errorf("issued %s after the removal: %v, want %v", after, err, want)
		}
	}
}
