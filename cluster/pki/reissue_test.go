package pki

import (
	"bytes"
	"crypto/tls"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
)

const year = 365 * day

func wantRefusal(t *testing.T, dir string, role Role, texts ...string) {
	t.Helper()
	c, err := OpenDir(dir, role, nil)
	if err == nil {
		_ = c.Close() // never fails
	}
	for _, text := range texts {
		if !errors.Is(err, fs.ErrPermission) || !strings.Contains(err.Error(), text) {
			t.Errorf("%s: want %q: %v", dir, text, err)
		}
	}
}

func reissue(t *testing.T, ca, dir string) Reissued {
	t.Helper()
	done, err := Reissue(ca, dir)
	if err != nil {
		t.Fatal(err)
	}
	return done
}

func TestOpen_OnlyANodeWithTheIssuersKeyReplacesItsInvalidCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := authorityIn(t)
		time.Sleep(year)
		for _, from := range []time.Time{time.Now().Add(-100 * day), time.Now().Add(year)} {
			dir := issue(t, ca, Request{Role: RoleNode, Name: "n", From: from})
			leaf := open(t, dir, RoleNode, nil).Leaf()
			saved, err := readCert(filepath.Join(dir, "n.crt"))
			if err != nil || !saved.Equal(leaf) || !validAt(leaf, time.Now()) || leaf.Subject.CommonName != "n" {
				t.Errorf("the certificate from %v is now from %v: %v", from, leaf.NotBefore, err)
			}
			if err := Issue(ca, dir, Request{Role: RoleMount, Name: "m", From: from}); err != nil {
				t.Fatal(err)
			}
			wantRefusal(t, dir, RoleMount, "set the clock", "dfs ca renew")
			wantRefusal(t, issue(t, ca, Request{Role: RoleNode, Name: "n", From: from, NoIssuer: true}), RoleNode, "dfs ca renew")
		}
	})
}

func TestReissue_KeepsNameAndRestrictionsButNotTheKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := authorityIn(t)
		dir := issue(t, ca, Request{Role: RoleMount, Name: "web", Days: 1, Scope: fs.Scope{Subtree: "/www", ReadOnly: true}})
		running := open(t, dir, RoleMount, nil)
		old, root := running.Leaf(), read(t, filepath.Join(ca, CACertFile))
		time.Sleep(day + time.Hour) // not longer: the files are read each minute
		if _, err := Reissue(authorityIn(t), dir); !errors.Is(err, fs.ErrPermission) {
			t.Errorf("another authority: %v", err)
		}
		reissue(t, issue(t, ca, Request{Role: RoleNode, Name: "n"}), dir)
		leaf := running.Leaf()
		if !validAt(leaf, time.Now()) || life(leaf) != life(old) || sameKey(leaf, old) ||
			!bytes.Equal(leaf.RawSubject, old.RawSubject) || leaf.URIs[0].String() != old.URIs[0].String() {
			t.Errorf("the new certificate is for %v %v, from %v to %v", leaf.Subject, leaf.URIs, leaf.NotBefore, leaf.NotAfter)
		}
		if !bytes.Equal(root, read(t, filepath.Join(dir, CACertFile))) {
			t.Error("the root has changed")
		}
	})
}

func TestReissue_KeepsTheTimeAtWhichAnAccountsCertificateWasIssued(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca, first := authorityIn(t), time.Now()
		dir := issue(t, ca, Request{Role: RoleAccount, Name: "alice", Days: 1})
		for range 2 {
			time.Sleep(day + time.Hour)
			leaf := reissue(t, ca, dir).Certificates[0]
			if got := IssuedAt(leaf); !got.Equal(first) || !validAt(leaf, time.Now()) {
				t.Errorf("it counts as issued at %s, want %s; it is valid until %s", got, first, leaf.NotAfter)
			}
		}
	})
}

func TestReissue_ExtendsAnExpiredAuthorityButRevivesNoOtherCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := authorityIn(t)
		node, enrolled := issue(t, ca, Request{Role: RoleNode, Name: "a"}), issue(t, ca, Request{Role: RoleNode, Name: "b"})
		mount, retired := issue(t, ca, Request{Role: RoleMount, Name: "m"}), issue(t, ca, Request{Role: RoleMount, Name: "r"})
		time.Sleep(11 * year)
		wantRefusal(t, node, RoleNode, "the certificate authority has expired", "dfs ca renew")
		if _, err := Reissue(node, mount); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("without the root's key: %v", err)
		}
		if reissue(t, ca, node).AuthorityEnds.IsZero() || !reissue(t, ca, mount).AuthorityEnds.IsZero() {
			t.Error("the authority must be extended once")
		}
		for _, path := range []string{filepath.Join(enrolled, CACertFile), filepath.Join(enrolled, IssuerCertFile),
			filepath.Join(retired, CACertFile)} {
			if err := os.WriteFile(path, read(t, filepath.Join(ca, filepath.Base(path))), publicMode); err != nil {
				t.Fatal(err)
			}
		}
		open(t, node, RoleNode, nil)
		open(t, enrolled, RoleNode, nil)
		open(t, mount, RoleMount, nil)
		wantRefusal(t, retired, RoleMount, "has expired")
	})
}

func TestReissue_ExtendsTheAuthorityInItsLastYear(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := authorityIn(t)
		node, mount := issue(t, ca, Request{Role: RoleNode, Name: "a"}), issue(t, ca, Request{Role: RoleMount, Name: "m"})
		time.Sleep(8 * year)
		if !reissue(t, ca, mount).AuthorityEnds.IsZero() {
			t.Error("extended two years before its end")
		}
		time.Sleep(2*year - 180*day) // from now on, "dfs doctor" asks for it
		if !reissue(t, node, mount).AuthorityEnds.IsZero() {
			t.Error("extended without the root's key")
		}
		if left := time.Until(reissue(t, ca, mount).AuthorityEnds); left < 9*year {
			t.Errorf("the authority has %v left", left)
		}
	})
}

// The authority of "dfs init" has no directories of machines.
func TestReissue_ExtendsAnAuthorityAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := authorityIn(t)
		time.Sleep(10*year - 180*day)
		done, err := Reissue(ca, ca+"/")
		if left := time.Until(done.AuthorityEnds); err != nil || left < 9*year {
			t.Errorf("the authority has %v left: %v", left, err)
		}
	})
}

func TestOpenDir_FollowsACertificateWithAnotherNameAndAShorterLife(t *testing.T) {
	ca := authorityIn(t)
	dir := issue(t, ca, Request{Role: RoleMount, Name: "old"})
	c, err := OpenDir(dir, RoleMount, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := errors.Join(os.Remove(filepath.Join(dir, "old.crt")), os.Remove(filepath.Join(dir, "old.key"))); err != nil {
		t.Fatal(err)
	}
	if name := c.Leaf().Subject.CommonName; name != "old" {
		t.Errorf("without files the certificate is %q", name)
	}
	if err := Issue(ca, dir, Request{Role: RoleMount, Name: "new", Days: 1}); err != nil {
		t.Fatal(err)
	}
	if name := c.Leaf().Subject.CommonName; name != "new" {
		t.Errorf("the certificate is %q", name)
	}
}

func TestReissue_LeavesTheTargetsOfSymlinksAlone(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	ca, target := authorityIn(t), filepath.Join(t.TempDir(), "target")
	dir := issue(t, ca, Request{Role: RoleMount, Name: "m"})
	cert := filepath.Join(dir, "m.crt")
	if err := errors.Join(os.WriteFile(target, []byte("kept"), secretMode), os.Chown(cert, 1001, 1001),
		os.Symlink(target, cert+".tmp")); err != nil {
		t.Fatal(err)
	}
	if _, err := Reissue(ca, dir); !errors.Is(err, syscall.ELOOP) {
		t.Errorf("with a symlink as the temporary file: %v", err)
	}
	if err := keepingOwner(func() error { return os.Rename(cert+".tmp", cert) }, cert); err != nil {
		t.Fatal(err)
	}
	var stat syscall.Stat_t
	if err := syscall.Stat(target, &stat); err != nil || stat.Uid != 0 || string(read(t, target)) != "kept" {
		t.Errorf("the target belongs to %d, and contains %q: %v", stat.Uid, read(t, target), err)
	}
}

func TestExtendedAuthority_NeedsNewJoinTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := authorityIn(t)
		time.Sleep(10*year - 100*day)
		dir := issue(t, ca, Request{Role: RoleNode, Name: "a"})
		time.Sleep(50 * day)
		node := open(t, dir, RoleNode, nil)
		newToken := func() Token {
			token, err := node.NewToken(RoleMount)
			if err != nil {
				t.Fatal(err)
			}
			return token
		}
		old := newToken()
		if reissue(t, ca, dir).AuthorityEnds.IsZero() {
			t.Fatal("the authority was not extended")
		}
		chain, err := readCerts(filepath.Join(dir, "a.crt"))
		if err != nil {
			t.Fatal(err)
		}
		shown := tls.ConnectionState{PeerCertificates: append(chain, node.current().root)}
		if err := verifyRootHash(newToken().Root, shown); err != nil {
			t.Errorf("a new token: %v", err)
		}
		if err := verifyRootHash(old.Root, shown); err == nil || !strings.Contains(err.Error(), "extended") {
			t.Errorf("an old token: %v", err)
		}
	})
}
