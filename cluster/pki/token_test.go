package pki

import (
	"crypto/tls"
	"errors"
	"fmt"
	"strings"
	"testing"

	"dfs/fs"
)

func newToken(t testing.TB, c *Credentials, role Role) Token {
	t.Helper()
	token, err := c.NewToken(role)
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func TestParseToken_ReadsTheTextOfAToken(t *testing.T) {
	c := open(t, issue(t, authorityIn(t), Request{Role: RoleAdmin, Name: "x"}), RoleAdmin, nil)
	for _, role := range []Role{RoleNode, RoleMount} {
		want := newToken(t, c, role)
		for _, text := range []string{want.Text(), strings.ToUpper(want.Text()), " " + want.Text() + "\n"} {
			if got, err := ParseToken(text); got != want || err != nil {
				t.Errorf("%v, %v; want %v", got, err, want)
			}
		}
	}
	if _, err := c.NewToken(RoleAccount); !errors.Is(err, fs.ErrInvalid) {
		t.Errorf("token for an account: %v", err)
	}
}

func TestToken_CarriesItsSquash(t *testing.T) {
	want := Token{Role: RoleMount, ID: "0123456789abcdef", Squash: fs.Squash{All: true, UID: 1<<32 - 2, GID: 1<<32 - 2}}
	if got, err := ParseToken(want.Text()); got != want || err != nil {
		t.Errorf("%v with %s, %v", got, got.Squash, err)
	}
	role, squash, err := ParseGrants(want.Grants())
	if role != RoleMount || squash != want.Squash || err != nil || len(want.Grants()) > fs.TokenWordMax {
		t.Errorf("%q means %s with %s, %v", want.Grants(), role, squash, err)
	}
	for _, text := range []string{"account", "mount?", "mount?ro=1", "mount?root-squash=0:1"} {
		if _, _, err := ParseGrants(text); !errors.Is(err, fs.ErrPermission) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestToken_FormattingHidesTheSecret(t *testing.T) {
	c := open(t, issue(t, authorityIn(t), Request{Role: RoleAdmin, Name: "x"}), RoleAdmin, nil)
	token := newToken(t, c, RoleNode)
	text := token.Text()
	for _, shown := range []string{fmt.Sprintf("%v %+v %#v %s %q", token, token, token, token, token), fmt.Sprint(&token)} {
		if !strings.Contains(shown, token.ID) || strings.Contains(shown, text[len(text)-30:]) ||
			strings.Contains(shown, fmt.Sprintf("%x", token.Secret())) ||
			strings.Contains(shown, fmt.Sprint(token.Secret()[:5])[1:10]) {
			t.Errorf("the token is formatted as %s", shown)
		}
	}
	if _, err := ParseToken(text[:len(text)-1]); err == nil || strings.Contains(err.Error(), text[10:30]) {
		t.Errorf("a damaged token: %v", err)
	}
}

func TestParseToken_DetectsTypingErrors(t *testing.T) {
	text := newToken(t, open(t, issue(t, authorityIn(t), Request{Role: RoleAdmin, Name: "x"}), RoleAdmin, nil), RoleNode).Text()
	for i := range text {
		for _, c := range []string{"a", "2", "\n", "1", ""} {
			typed := text[:i] + c + text[i+1:]
			if _, err := ParseToken(typed); typed != text && !errors.Is(err, fs.ErrInvalid) && strings.TrimSpace(typed) != text {
				t.Errorf("%q at %d: %v", c, i, err)
			}
		}
	}
}

func FuzzParseToken(f *testing.F) {
	f.Add(Token{Role: RoleMount, ID: "0123456789abcdef"}.Text())
	f.Add(Token{Role: RoleNode, ID: "0123456789abcdef"}.Text() + "=")
	f.Add("dfs1.")
	f.Fuzz(func(t *testing.T, text string) {
		token, err := ParseToken(text)
		if err != nil {
			if !errors.Is(err, fs.ErrInvalid) {
				t.Errorf("%q: %v", text, err)
			}
			return
		}
		if again, err := ParseToken(token.Text()); again != token || err != nil || len(token.ID) != fs.TokenIDBytes {
			t.Errorf("%q was parsed as %v, whose text was parsed as %v, %v", text, token, again, err)
		}
	})
}

func TestEnrolClient_AcceptsOnlyNodesOfTheTokensCluster(t *testing.T) {
	ca := authorityIn(t)
	node := open(t, issue(t, ca, Request{Role: RoleNode, Name: "n"}), RoleNode, nil)
	root := newToken(t, node, RoleNode).Root
	enrol := func(server *tls.Config) error {
		_, _, err := handshake(t, server, EnrolClient(root))
		return err
	}
	if err := enrol(node.ServerOrEnrol()); err != nil {
		t.Errorf("a node: %v", err)
	}
	mount := open(t, issue(t, ca, Request{Role: RoleMount, Name: "m"}), RoleMount, nil)
	other := open(t, issue(t, authorityIn(t), Request{Role: RoleNode, Name: "n"}), RoleNode, nil)
	// A node of another cluster that shows our root certificate, which is no secret.
	impostor := open(t, issue(t, authorityIn(t), Request{Role: RoleNode, Name: "n"}), RoleNode, nil)
	impostor.loaded.root = node.loaded.root
	for name, conf := range map[string]*tls.Config{"a mount": mount.ServerOrEnrol(), "another cluster": other.ServerOrEnrol(),
		"an impostor": impostor.ServerOrEnrol(), "a port without enrolment": node.Server("http/1.1")} {
		if err := enrol(conf); err == nil {
			t.Errorf("%s: the machine accepts it as a node of the token's cluster", name)
		}
	}
}

// The listener accepts a peer without a certificate only if the peer offers enrolment and no other
// protocol.
func TestServerOrEnrol_DemandsACertificateForEverythingElse(t *testing.T) {
	ca := authorityIn(t)
	node := open(t, issue(t, ca, Request{Role: RoleNode, Name: "n"}), RoleNode, nil)
	for _, protocols := range [][]string{nil, {"h2"}, {enrolALPN, "h2"}, {"h2", enrolALPN}, {enrolALPN, enrolALPN}} {
		conf := &tls.Config{InsecureSkipVerify: true, NextProtos: protocols}
		if _, err, _ := handshake(t, node.ServerOrEnrol(), conf); err == nil {
			t.Errorf("%q: the listener did not demand a certificate", protocols)
		}
	}
	mount := open(t, issue(t, ca, Request{Role: RoleMount, Name: "m"}), RoleMount, nil)
	if seen, err, other := handshake(t, node.ServerOrEnrol(), mount.Client()); err != nil || other != nil || seen.Name != "m" {
		t.Errorf("with a certificate: %v, %v", err, other)
	}
}
