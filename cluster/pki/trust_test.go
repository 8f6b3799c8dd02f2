package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/must"
)

func holderIn(dir string, role Role) *Peer {
	return new(must.Get(must.Get(FilesIn(dir, role)).Holder()))
}

// joinedAt returns the directory of a node whose certificate another node has made.
func joinedAt(t *testing.T, node, name string) string {
	return issue(t, node, Request{Role: RoleNode, Name: name})
}

// bareIssuer returns a directory with only the issuer, whose certificates have no vouchers, like those of 0.5.0.
func bareIssuer(t *testing.T, ca string) string {
	dir := t.TempDir()
	for _, name := range []string{CACertFile, IssuerCertFile, IssuerKeyFile} {
		must.Succeed(t, os.WriteFile(filepath.Join(dir, name), must.Get(os.ReadFile(filepath.Join(ca, name))), secretMode))
	}
	return dir
}

func TestTrust_RefusesWhatARemovedNodeCanMake_AndKeepsWhatItHasIssuedBefore(t *testing.T) {
	ca := authorityIn(t)
	gone := issue(t, ca, Request{Role: RoleNode, Name: "gone"})
	member, bare := joinedAt(t, gone, "member"), bareIssuer(t, ca)
	mount := func(by, name string) *Peer {
		return holderIn(issue(t, by, Request{Role: RoleMount, Name: name}), RoleMount)
	}
	client, old := mount(gone, "client"), mount(bare, "old")
	backDated := issue(t, gone, Request{Role: RoleAdmin, Name: "early", From: time.Now().Add(-time.Minute)})
	known := []fs.CertificateID{holderIn(gone, RoleNode).ID(), holderIn(member, RoleNode).ID(), client.ID(), old.ID()}
	self := open(t, member, RoleNode, nil)
	before, after := self.Trust(nil, known), self.Trust([]string{"gone", fs.IssuerName}, known)

	for name, c := range map[string]struct {
		peer *Peer
		want error
	}{
		"the removed node":                {holderIn(gone, RoleNode), ErrRevoked},
		"its mount":                       {mount(gone, "gone"), ErrRevoked},
		"its mount of 0.5.0":              {mount(bare, "gone-files"), ErrRevoked},
		"another name":                    {mount(gone, "new"), ErrUnknown},
		"the name of a recorded machine":  {mount(gone, "client"), ErrUnknown},
		"no voucher":                      {mount(bare, "new"), ErrUnknown},
		"an earlier date":                 {holderIn(backDated, RoleAdmin), ErrUnknown},
		"by way of a node that it made":   {mount(joinedAt(t, gone, "between"), "new"), ErrUnknown},
		"by a node with a member's name":  {mount(joinedAt(t, gone, "member"), "new"), ErrUnknown},
		"a node that it has admitted":     {holderIn(member, RoleNode), nil},
		"a client that it has admitted":   {client, nil},
		"a recorded client of 0.5.0":      {old, nil},
		"made by a member":                {mount(member, "new"), nil},
		"by a node that a member has let": {mount(joinedAt(t, member, "newer"), "new"), nil},
		"made at the authority":           {mount(ca, "new"), nil},
	} {
		if err := after.Check(c.peer); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
		if err := before.Check(c.peer); err != nil {
			t.Errorf("%s, before the removal: %v", name, err)
		}
	}
}

func TestVoucher_CountsOnlyForItsCertificate_AndOnlyFromANode(t *testing.T) {
	ca := authorityIn(t)
	laptop := open(t, issue(t, ca, Request{Role: RoleMount, Name: "laptop", Scope: fs.Scope{ReadOnly: true}}), RoleMount, nil)
	own := must.Get(HolderOf(laptop.Leaf()))
	trust := laptop.Trust([]string{fs.IssuerName}, []fs.CertificateID{own.ID()})
	issuer := must.Get(laptop.OpenIssuer(bareIssuer(t, ca)))
	key := &issuer.sponsor.key.PublicKey

	vouchedByAMount := must.Get(issuer.Issue(Request{Role: RoleMount, Name: "laptop"}, key))
	wider := (&Request{Role: RoleMount, Name: "laptop"}).template(issuer.root.Subject.CommonName)
	withCopiedVoucher := must.Get(issuer.sign(wider, own.Leaf, key))
	for name, chain := range map[string][]byte{"by a mount": vouchedByAMount, "copied": withCopiedVoucher} {
		p := must.Get(FirstHolder(chain))
		if err := trust.Check(&p); len(vouchersIn(p.Leaf)) == 0 || !errors.Is(err, ErrUnknown) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Another cluster of the authority, such as a mirror, may have recorded nothing about the machine.
func TestRenewal_KeepsTheIDAndTheVouchers(t *testing.T) {
	ca := authorityIn(t)
	node := issue(t, ca, Request{Role: RoleNode, Name: "gone"})
	c := open(t, issue(t, ca, dueRequest(RoleMount)), RoleMount, nil)
	before := must.Get(HolderOf(c.Leaf()))
	must.Succeed(t, c.Renew(t.Context(), signWith(issuerOf(t, node))))
	after := must.Get(HolderOf(c.Leaf()))
	must.Succeed(t, c.Trust([]string{"gone", fs.IssuerName}, []fs.CertificateID{{1}}).Check(&after))
	if after.ID() != before.ID() || !after.Ends().After(before.Ends()) {
		t.Errorf("%+v has become %+v", before.Record(), after.Record())
	}
}

func TestRenewal_GivesNoVoucherToANewKey(t *testing.T) {
	ca := authorityIn(t)
	behind := issuerOf(t, issue(t, ca, Request{Role: RoleNode, Name: "behind"}))
	c := open(t, issue(t, ca, dueRequest(RoleAdmin)), RoleAdmin, nil)
	key := must.Get(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	renewed := must.Get(FirstHolder(must.Get(behind.Renew(c.Leaf(), &key.PublicKey))))
	if err := c.Trust([]string{fs.IssuerName}, []fs.CertificateID{{1}}).Check(&renewed); !errors.Is(err, ErrUnknown) {
		t.Errorf("a cluster that has not recorded the new key: %v", err)
	}
}

func TestNodeThatWasOffForLong_IsStillKnown(t *testing.T) {
	dir := issue(t, authorityIn(t), Request{Role: RoleNode, Name: "n", From: time.Now().Add(-time.Minute), Life: 30 * time.Second})
	before := holderIn(dir, RoleNode)
	after := must.Get(HolderOf(open(t, dir, RoleNode, nil).Leaf()))
	if after.ID() != before.ID() || !after.Ends().After(time.Now()) {
		t.Errorf("%+v has become %+v", before.Record(), after.Record())
	}
}

func TestVouchers_AreBoundedAfterManyGenerationsOfNodes(t *testing.T) {
	dir := authorityIn(t)
	for range vouchersMax + 2 {
		dir = joinedAt(t, dir, "n")
	}
	n := 0
	for range sponsorsOf(holderIn(dir, RoleNode).Leaf) {
		n++
	}
	if size := len(must.Get(os.ReadFile(filepath.Join(dir, "n.crt")))); n != vouchersMax || size > 8<<10 {
		t.Errorf("%d valid vouchers in %d bytes", n, size)
	}
}

func TestIssue_GivesASecondRoleOfAMachineOtherFiles(t *testing.T) {
	ca := authorityIn(t)
	dir := issue(t, ca, Request{Role: RoleAdmin, Name: "ops"})
	must.Succeed(t, Issue(ca, dir, Request{Role: RoleMount, Name: "ops"}))
	second := must.Get(tls.LoadX509KeyPair(filepath.Join(dir, "ops-files.crt"), filepath.Join(dir, "ops-files.key")))
	if name := second.Leaf.Subject.CommonName; name != "ops" {
		t.Errorf("it has the name %s", name)
	}
}
