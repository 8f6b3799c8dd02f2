package mirror

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"dfs/blob"
	"dfs/cmd/dfs/backup"
	"dfs/cmd/dfs/internal/treediff"
	"dfs/fs"
	"dfs/fs/vfs"
)

// Cluster is a connection to a mirror or to a source.
type Cluster struct {
	ID    string
	Level uint64 // the feature level when the connection was made
	Admin
	Data Data
	// Certificates is nil without TLS. Operator is the name of the certificate that it uses, and Authority
	// has signed that.
	Certificates Certificates
	Operator     string
	Authority    fs.CertificateID
	// Status returns the report of the leader.
	Status func(context.Context) (*fs.Status, error)
	// Mount calls fn with a new mount, whose sessions have the name as their path.
	Mount func(ctx context.Context, name string, fn func(*vfs.FS) error) error
}

// Admin has methods of fs.Mirrors, fs.Snapshots and fs.Quotas. With TLS they need the role admin.
type Admin interface {
	backup.Snapshots
	Mirror(context.Context) (fs.Mirror, error)
	SetMirror(context.Context, fs.Mirror) error
	Quotas(ctx context.Context, after fs.QuotaID, limit int, all bool) ([]fs.Quota, error)
	SetQuota(context.Context, fs.QuotaOf, fs.LimitChange) error
	RemoveQuota(context.Context, fs.QuotaOf) error
	SetPolicy(ctx context.Context, path string, p fs.Policy) error
	RemovePolicy(ctx context.Context, path string) error
}

// Data reads a cluster. With TLS it needs the role mount.
type Data interface {
	Reader() fs.Reader
	WriteDelta(context.Context, fs.DeltaRequest, io.Writer) error
	Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error)
}

// FindSnapshot returns the number of a snapshot. ErrNotExist.
func (c *Cluster) FindSnapshot(ctx context.Context, name string) (fs.SnapshotID, error) {
	all, _, err := c.Snapshots(fs.WithoutSnapshotSizes(ctx))
	n := slices.IndexFunc(all, func(s fs.Snapshot) bool { return s.Name == name })
	if n < 0 {
		return 0, cmp.Or(err, fmt.Errorf("the cluster %s has no snapshot %s: %w", c.ID, name, fs.ErrNotExist))
	}
	return all[n].ID, nil
}

// Tree returns the files of a snapshot.
func (c *Cluster) Tree(s fs.SnapshotID) *treediff.Tree {
	return &treediff.Tree{Metadata: c.Data.Reader(), Root: fs.RootIno.In(s), Read: c.read}
}

func (c *Cluster) read(ctx context.Context, info *fs.BlobInfo, off, n uint32) ([]byte, error) {
	r, err := c.Data.Get(ctx, info, off, n)
	if err != nil {
		return nil, fmt.Errorf("read blob %s: %w", info.ID, err)
	}
	return r.Verify(info, off, n)
}

// lacksNodes reports whether the leader says that all of some nodes are dead or removed. If only this
// machine cannot reach them, their data is not lost.
func (c *Cluster) lacksNodes(ctx context.Context, ids []fs.NodeID) bool {
	s, err := c.Status(ctx)
	return err == nil && s.Quorum &&
		!slices.ContainsFunc(s.Nodes, func(n fs.NodeStatus) bool { return slices.Contains(ids, n.ID) && !n.State.IsGone() })
}
