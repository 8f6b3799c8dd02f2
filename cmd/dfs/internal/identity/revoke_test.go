package identity

import (
	"context"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"dfs/cluster/pki"
	"dfs/cmd/dfs/internal/admintest"
	"dfs/cmd/internal/config"
	"dfs/fs"
)

type revokedNames struct {
	fs.Certificates
	names []string
}

func (r *revokedNames) RevokeCertificate(_ context.Context, name string) error {
	r.names = append(r.names, name)
	return nil
}

func TestRevoke_SucceedsOnlyForAKnownName(t *testing.T) {
	ca := admintest.NewCA(t)
	if err := pki.Issue(ca, filepath.Join(ca, "laptop"), pki.Request{Role: pki.RoleMount, Name: "laptop"}); err != nil {
		t.Fatal(err)
	}
	own, err := (&config.TLS{Dir: admintest.Issued(t, ca, pki.RoleAdmin)}).Open(pki.RoleAdmin, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer own.Close()
	var known []string
	for _, p := range holdersBelow(own, ca) {
		known = append(known, p.Name)
	}
	for name, want := range map[string]bool{"laptop": true, "Laptop": false, "laptop-2": false, "phone": false} {
		c := &revokedNames{}
		err := revokeName(t.Context(), c, name, known, io.Discard)
		if (err == nil) != want || !slices.Equal(c.names, []string{name}) || err != nil &&
			!strings.Contains(err.Error(), "laptop") {
			t.Errorf("%s: %v; revoked: %q", name, err, c.names)
		}
	}
}
