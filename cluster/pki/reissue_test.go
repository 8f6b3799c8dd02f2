package pki

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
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
		dir := issue(t, ca, Request{Role: RoleMount, Name: "web", Days: 7, Scope: fs.Scope{Subtree: "/www", ReadOnly: true}})
		running := open(t, dir, RoleMount, nil)
		old, root := running.Leaf(), read(t, filepath.Join(ca, CACertFile))
		time.Sleep(8 * day)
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
