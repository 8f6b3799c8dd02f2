package knownnodes

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"dfs/cluster/pki"
	"dfs/cmd/internal/config"
	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/state"
)

// learnEvery is the time between two questions of Follow.
const learnEvery = 5 * time.Second

// Leader has the methods of metarpc.Client from which a Guard learns.
type Leader interface {
	Status(context.Context) (*fs.Status, error)
	RevokedCertificates(context.Context) ([]fs.RevokedCertificate, error)
	Machines(context.Context) (fs.Machines, error)
}

// Guard tells a client which nodes were removed or revoked. Such a node still has a certificate of the
// authority, and can sign others. Only one goroutine at a time may use a Guard.
type Guard struct {
	tls      config.TLS
	addrs    []string
	roots    pki.Roots
	known    record
	hasAsked bool // known is from the leader, and not from the file
	unsaved  bool // known is newer than the file
}

// NewGuard returns a Guard that knows what the directory of the certificates has on record for the cluster
// at addrs.
func NewGuard(tls config.TLS, addrs []string) (*Guard, error) {
	all, err := loadRecords(tls.Dir)
	if err != nil {
		return nil, err
	}
	g := &Guard{tls: tls, addrs: addrs}
	g.readRoots()
	g.known = findRecord(all, g.roots, addrs)
	return g, nil
}

// readRoots keeps the old roots if the file cannot be read. The Credentials report that.
func (g *Guard) readRoots() {
	if roots, err := pki.ReadRoots(g.tls.AuthorityFile()); err == nil {
		g.roots = roots
	}
}

// Trust says which nodes the client may connect to.
func (g *Guard) Trust() pki.Trust { return g.roots.Trust(g.known.Revoked, g.known.Nodes) }

// Learn asks the leader which nodes are to be refused, and saves the answer. authority has signed the
// client's certificate. Until the cluster has a quorum and records its machines, Learn does nothing.
func (g *Guard) Learn(ctx context.Context, from Leader, authority fs.CertificateID) error {
	r := record{Cluster: g.known.Cluster, Authority: authority, Addrs: g.known.Addrs}
	if !g.hasAsked {
		s, err := from.Status(ctx)
		if err != nil || !s.Quorum || s.Level < state.LevelMachines {
			return err
		}
		r.Cluster, r.Addrs = s.Cluster, slices.Clone(g.addrs)
		for _, n := range s.Nodes {
			r.Addrs = union(r.Addrs, []string{n.Addr})
		}
	}
	if err := g.ask(ctx, from, r); err != nil {
		return fmt.Errorf("ask which nodes are revoked: %w", err)
	}
	if !g.unsaved {
		return nil
	}
	if err := saveRecord(ctx, g.tls.Dir, g.known); err != nil {
		return fmt.Errorf("save which nodes are revoked: %w", err)
	}
	g.unsaved = false
	return nil
}

// ask completes r, and makes it the known record if the revoked names have changed.
func (g *Guard) ask(ctx context.Context, from Leader, r record) error {
	revoked, err := from.RevokedCertificates(ctx) // first, so that Nodes has all that was recorded before
	if err != nil {
		return err
	}
	for _, c := range revoked {
		r.Revoked = append(r.Revoked, c.Name)
	}
	if g.hasAsked && slices.Equal(r.Revoked, g.known.Revoked) {
		return nil
	}
	m, err := from.Machines(ctx)
	if err != nil {
		return err
	}
	for _, k := range pki.OfNodes(m.Certificates) {
		r.Nodes = append(r.Nodes, k.ID)
	}
	g.known, g.hasAsked, g.unsaved = r, true, true
	return nil
}

// Follow starts a goroutine that calls Learn every learnEvery, and then calls apply with the
// current Trust. stop ends the goroutine, and waits for it.
func (g *Guard) Follow(from Leader, own *pki.Credentials, apply func(pki.Trust), log *slog.Logger) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var following sync.WaitGroup
	following.Go(func() {
		for retry.Sleep(ctx, learnEvery) == nil {
			if err := g.Learn(ctx, from, own.Authority()); err != nil && ctx.Err() == nil {
				log.Debug("cannot keep up with the revoked nodes; trying again", "err", err)
			}
			g.readRoots()
			apply(g.Trust())
		}
	})
	return func() {
		cancel()
		following.Wait()
	}
}
