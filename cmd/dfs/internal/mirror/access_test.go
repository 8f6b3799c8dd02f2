package mirror

import (
	"context"
	"log/slog"
	"slices"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// recordedAccess is the Certificates of a mirror. It logs the changes.
type recordedAccess struct {
	access
	changes []string
}

func (r *recordedAccess) RevokedCertificates(context.Context) ([]fs.RevokedCertificate, error) {
	return slices.Clone(r.revoked), nil
}

func (r *recordedAccess) Machines(context.Context) (fs.Machines, error) {
	return fs.Machines{Certificates: r.known}, nil
}

func (r *recordedAccess) RevokeCertificate(_ context.Context, name string) error {
	r.revoked, r.changes = append(r.revoked, fs.RevokedCertificate{Name: name}), append(r.changes, "revoke "+name)
	return nil
}

func (r *recordedAccess) AddCertificates(_ context.Context, list []fs.KnownCertificate) error {
	for _, k := range list {
		r.known, r.changes = append(r.known, k), append(r.changes, "add "+k.Name+string(k.Node))
	}
	return nil
}

func TestAccess_IsCopiedOnce_MachinesFirst_AndNeverStopsTheMirror(t *testing.T) {
	own := &recordedAccess{access: access{known: []fs.KnownCertificate{{ID: fs.CertificateID{9}, Name: "far", Node: "x"}}}}
	to := &Cluster{Level: state.LevelMachines, Certificates: own, Operator: "ops-admin",
		Status: func(context.Context) (*fs.Status, error) {
			s := &fs.Status{Nodes: make([]fs.NodeStatus, 1)}
			s.Nodes[0].ID, s.Nodes[0].Member = "x", true
			return s, nil
		}}
	for range 2 {
		source := access{
			revoked: []fs.RevokedCertificate{{Name: "far"}, {Name: fs.IssuerName}, {Name: "laptop"}, {Name: "ops"}, {Name: "x"}},
			known:   []fs.KnownCertificate{{ID: fs.CertificateID{1}, Name: "a", Node: "a", Expires: 1}},
		}
		must.Succeed(t, (&Process{Logger: slog.New(slog.DiscardHandler)}).copyAccess(t.Context(), to, source))
	}
	if want := []string{"add a", "revoke issuer", "revoke laptop"}; !slices.Equal(own.changes, want) {
		t.Errorf("the changes are %q, want %q", own.changes, want)
	}
}

func TestAccess_OfTheMirrorsFormerNodesEndsAtTheSource_IfBothHaveOneAuthority(t *testing.T) {
	status := func(context.Context) (*fs.Status, error) { return &fs.Status{}, nil }
	for authority, want := range map[fs.CertificateID][]string{{1}: {"revoke issuer", "revoke x"}, {2}: nil} {
		atSource := &recordedAccess{}
		atMirror := &recordedAccess{access: access{
			revoked: []fs.RevokedCertificate{{Name: "a"}, {Name: fs.IssuerName}, {Name: "laptop"}, {Name: "x"}},
			known:   []fs.KnownCertificate{{Name: "a"}, {Name: "x", Node: "x"}, {Name: "x"}, {Name: "y", Node: "y"}},
		}}
		source := &Cluster{Level: state.LevelMachines, Certificates: atSource, Authority: fs.CertificateID{1}, Status: status}
		mirror := &Cluster{Level: state.LevelMachines, Certificates: atMirror, Authority: authority, Status: status}
		for range 2 {
			must.Succeed(t, (&Process{}).copyAccessOf(t.Context(), mirror, Snapshots{Of: source}))
		}
		if !slices.Equal(atSource.changes, want) {
			t.Errorf("the changes at the source are %q, want %q", atSource.changes, want)
		}
	}
}
