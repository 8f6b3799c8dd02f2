package state_test

import (
	"fmt"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/test/tier"
)

func TestRevokedCertificate_HasNoSessions(t *testing.T) {
	c := newCluster(t)
	open := func(name string) fs.Code {
		return c.send(&command.OpenSession{Owner: fs.Owner{Name: name, Role: "mount"}}).Err
	}
	for _, name := range []string{"laptop", "laptop", "desktop"} {
		if code := open(name); code != fs.CodeOK {
			t.Fatal(fs.FromCode(code))
		}
	}
	c.do(&command.RevokeCertificate{Name: "laptop", Time: 1})
	c.do(&command.RevokeCertificate{Name: "laptop", Time: 2}) // the command is repeated
	if code := open("laptop"); code != fs.CodePermission {
		t.Errorf("a new session: %v", fs.FromCode(code))
	}
	sessions, err := c.view().Sessions()
	if err != nil || len(sessions) != 2 || sessions[1].Owner.Name != "desktop" {
		t.Errorf("the sessions are %+v, %v", sessions, err)
	}
	if list, err := c.view().RevokedCertificates(); err != nil || len(list) != 1 ||
		list[0] != (fs.RevokedCertificate{Name: "laptop", Time: 1}) {
		t.Errorf("revoked: %+v, %v", list, err)
	}
	c.do(&command.RestoreCertificate{Name: "laptop"})
	if code := open("laptop"); code != fs.CodeOK {
		t.Errorf("after the revocation was undone: %v", fs.FromCode(code))
	}
	if a := c.send(&command.RestoreCertificate{Name: "laptop"}); a.Err != fs.CodeNotExist {
		t.Errorf("restore a valid name: %+v", a)
	}
}

func TestRevokedCertificates_AreLimited(t *testing.T) {
	tier.Slow.Test(t)
	t.Parallel()
	c := newCluster(t)
	for _, name := range []string{"", "a/b"} {
		if a := c.send(&command.RevokeCertificate{Name: name}); a.Err != fs.CodeInvalid {
			t.Errorf("%q: %+v", name, a)
		}
	}
	for n := range fs.RevokedMax {
		c.do(&command.RevokeCertificate{Name: fmt.Sprint("n", n)})
	}
	if a := c.send(&command.RevokeCertificate{Name: "one-more"}); a.Err != fs.CodeBusy {
		t.Errorf("more names than allowed: %+v", a)
	}
}
