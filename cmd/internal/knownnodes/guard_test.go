package knownnodes

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"dfs/cluster/pki"
	"dfs/cmd/internal/config"
	"dfs/fs"
	"dfs/fs/durable"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

type fakeLeader struct {
	cluster string
	revoked []string
	nodes   []*pki.Peer
}

func (l fakeLeader) Status(context.Context) (*fs.Status, error) {
	return &fs.Status{Cluster: l.cluster, Quorum: true, Level: state.LevelMachines}, nil
}

func (l fakeLeader) RevokedCertificates(context.Context) (list []fs.RevokedCertificate, _ error) {
	for _, name := range l.revoked {
		list = append(list, fs.RevokedCertificate{Name: name})
	}
	return list, nil
}

func (l fakeLeader) Machines(context.Context) (m fs.Machines, _ error) {
	for _, p := range l.nodes {
		m.Certificates = append(m.Certificates, p.Record())
	}
	return m, nil
}

// issue returns the directory of a new node's certificate, and its holder. by is an authority or a node.
func issue(t *testing.T, by, name string) (string, *pki.Peer) {
	dir := filepath.Join(t.TempDir(), name)
	must.Succeed(t, pki.Issue(by, dir, pki.Request{Role: pki.RoleNode, Name: name}))
	return dir, new(must.Get(must.Get(pki.FilesIn(dir, pki.RoleNode)).Holder()))
}

func newAuthority(t *testing.T) string {
	ca := filepath.Join(t.TempDir(), "ca")
	must.Succeed(t, pki.InitCA(ca))
	return ca
}

func TestGuard_RefusesFormerNodesAfterARestart_AndOnlyInTheirCluster(t *testing.T) {
	ca := newAuthority(t)
	goneDir, gone := issue(t, ca, "gone")
	memberDir, member := issue(t, goneDir, "member")
	_, forged := issue(t, goneDir, "member")
	_, later := issue(t, memberDir, "later")
	tls := config.TLS{Dir: t.TempDir(), CA: filepath.Join(ca, pki.CACertFile)}
	authority, file := must.Get(pki.ReadRoots(tls.CA))[0], filepath.Join(tls.Dir, RevokedFile)
	learn := func(from fakeLeader, addrs ...string) *Guard {
		t.Helper()
		g := must.Get(NewGuard(tls, addrs))
		must.Succeed(t, g.Learn(t.Context(), from, authority))
		return g
	}
	want := func(p *pki.Peer, accepted bool, addrs ...string) {
		t.Helper()
		if err := must.Get(NewGuard(tls, addrs)).Trust().Check(p); (err == nil) != accepted {
			t.Errorf("%s at %s: %v, but accepted should be %v", p.Name, addrs, err, accepted)
		}
	}

	learn(fakeLeader{cluster: "primary"}, "a:1", "b:1")
	if files := must.Get(os.ReadDir(tls.Dir)); len(files) > 0 {
		t.Errorf("nothing is revoked, but there are the files %v", files)
	}
	removed := fakeLeader{"primary", []string{"gone", fs.IssuerName}, []*pki.Peer{gone, member}}
	running := learn(removed, "a:1", "b:1")
	removed.nodes = append(removed.nodes, later)
	learn(removed, "c:1")
	saved := must.Get(os.ReadFile(file))
	must.Succeed(t, running.Learn(t.Context(), removed, authority))
	if !bytes.Equal(saved, must.Get(os.ReadFile(file))) {
		t.Error("a running client has overwritten what a later one has learnt")
	}

	want(gone, true, "x:1", "y:1", "b:1") // another cluster has got b's machine
	learn(fakeLeader{cluster: "mirror", revoked: []string{"member"}}, "x:1", "y:1", "b:1")
	want(member, false, "x:1")
	_, newest := issue(t, memberDir, "newest")
	for _, addrs := range [][]string{{"a:1"}, {"c:1"}, {"a:1", "b:1"}} {
		want(gone, false, addrs...)
		want(forged, false, addrs...)
		want(member, true, addrs...)
		want(newest, true, addrs...)
	}

	learn(fakeLeader{cluster: "primary"}, "c:1") // after "dfs ca revoke --undo"
	want(gone, true, "a:1")

	for _, damaged := range []string{`[{"Addrs":`, ""} {
		must.Succeed(t, os.WriteFile(file, []byte(damaged), 0o644))
		if _, err := NewGuard(tls, []string{"a:1"}); err == nil || !strings.Contains(err.Error(), "delete "+file) {
			t.Errorf("with the file %q: %v", damaged, err)
		}
	}
	must.Succeed(t, os.Remove(file))
	learn(removed, "a:1")
	want(forged, false, "a:1")

	other := newAuthority(t)
	_, namesake := issue(t, other, "gone")
	tls.CA = filepath.Join(other, pki.CACertFile)
	want(namesake, true, "a:1")
}

// silentLeader has gone since it has sent its status.
type silentLeader struct{ fakeLeader }

func (silentLeader) RevokedCertificates(context.Context) ([]fs.RevokedCertificate, error) {
	return nil, fs.ErrUnavailable
}

func TestGuard_WaitsForARenewalsLock_AndKeepsItsRecordThroughAnOutage(t *testing.T) {
	ca := newAuthority(t)
	_, gone := issue(t, ca, "gone")
	tls := config.TLS{Dir: t.TempDir(), CA: filepath.Join(ca, pki.CACertFile)}
	authority, addrs := must.Get(pki.ReadRoots(tls.CA))[0], []string{"a:1"}
	synctest.Test(t, func(t *testing.T) {
		lock := must.Get(durable.Lock(tls.Dir))
		time.AfterFunc(3*time.Second, func() { must.Succeed(t, durable.Unlock(lock)) })
		must.Succeed(t, must.Get(NewGuard(tls, addrs)).Learn(t.Context(), fakeLeader{revoked: []string{"gone"}}, authority))
	})

	g := must.Get(NewGuard(tls, addrs))
	if err := g.Learn(t.Context(), silentLeader{}, authority); !errors.Is(err, fs.ErrUnavailable) {
		t.Errorf("without a leader: %v", err)
	}
	if g.Trust().Check(gone) == nil || must.Get(NewGuard(tls, addrs)).Trust().Check(gone) == nil {
		t.Error("the revoked node is accepted")
	}
}
