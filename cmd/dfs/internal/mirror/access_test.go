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
	return r.revoked, nil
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
