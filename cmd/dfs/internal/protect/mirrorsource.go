package protect

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cluster"
	"dfs/cluster/pki"
	"dfs/cmd/dfs/backup"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/bulk"
	"dfs/cmd/dfs/internal/mirror"
	"dfs/cmd/dfsmount/mount"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/survey"
	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/raftmeta/metarpc"
	"dfs/raftmeta/state"
)

const clusterScheme = "dfs://"

const sourceHelp = `SOURCE is dfs://NODE,NODE,… for a cluster, or a place with its backups: a directory, or
s3://BUCKET/PREFIX. --addr names the nodes of the mirror. With TLS, the command needs certificates
with the roles admin and mount for each of the clusters.`

// sourceFlags say how to reach the source of a mirror.
type sourceFlags struct{ tlsDir, temp string }

func (s *sourceFlags) register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&s.tlsDir, "source-tls-dir", "", "like --tls-dir, for the source of the mirror (default: the same)")
	cmd.Flags().StringVar(&s.temp, "temp-dir", "", tempDirHelp)
}

// cluster returns the options for a source that is a cluster, and nil for a place with backups.
func (s *sourceFlags) cluster(a *admin.Options, source string) (*admin.Options, error) {
	nodes, isCluster := strings.CutPrefix(source, clusterScheme)
	if !isCluster {
		if _, err := os.Stat(source); err != nil && !strings.HasPrefix(source, "s3://") && !filepath.IsAbs(source) {
			return nil, admin.UsageError("the source %q is no directory; for a cluster, write %sNODE,NODE,…",
				source, clusterScheme)
		}
		return nil, nil
	}
	other := *a
	other.Addr = strings.TrimSuffix(nodes, "/")
	_, err := cluster.ParseAddrs(other.Addr, cluster.PortRPC)
	if err != nil || other.Addr == "" || strings.Contains(other.Addr, "/") {
		return nil, admin.UsageError("the source %q: want %sNODE,NODE,…; name a directory with --path", source, clusterScheme)
	}
	if s.tlsDir != "" {
		other.TLS = config.TLS{Dir: s.tlsDir}
	}
	return &other, other.CheckFileAccess()
}

// with calls fn with the source of the mirror to.
func (s *sourceFlags) with(cmd *cobra.Command, a *admin.Options, source string, to *mirror.Cluster,
	fn func(mirror.Source) error) error {
	other, err := s.cluster(a, source)
	if err != nil {
		return err
	}
	if other != nil {
		return withCluster(cmd, other, state.LevelMirrors, func(c *mirror.Cluster) error {
			return fn(mirror.Snapshots{Of: c, Peer: to.ID})
		})
	}
	r, err := readBackups(cmd, source, s.temp)
	if err != nil {
		return err
	}
	return fn(mirror.Backups{Reader: r})
}

func readBackups(cmd *cobra.Command, place, temp string) (*backup.Reader, error) {
	r, err := openBackups(cmd, place)
	if err != nil {
		return nil, err
	}
	return r.NewReader(cmd.Context(), temp)
}

// withCluster calls fn with a connection to all files of a cluster that has at least some feature level.
func withCluster(cmd *cobra.Command, a *admin.Options, level uint64, fn func(*mirror.Cluster) error) error {
	ctx, stderr := cmd.Context(), cmd.ErrOrStderr()
	mountAs := func(ctx context.Context, name string, fn func(*vfs.FS) error) error {
		return a.WithMount(ctx, name, mount.Deps{NoAtime: true, NoDirAtime: true}, stderr,
			func(c *mount.Client, _ *slog.Logger) error { return fn(c.FS) })
	}
	const name = "dfs (reads snapshots)"
	return a.WithMount(ctx, name, mount.Deps{ReadOnly: true}, stderr, func(c *mount.Client, _ *slog.Logger) error {
		if c.FS.Root() != fs.RootIno || c.FS.Squash().On() {
			return admin.UsageError("the certificate for mounts of %s is restricted; use one for all files and users", a.Addr)
		}
		return a.WithClient(ctx, func(client *metarpc.Client, self *pki.Credentials) error {
			s, err := survey.CurrentStatus(ctx, client)
			switch {
			case err != nil:
				return err
			case s.Cluster != c.Cluster:
				return admin.UsageError("the nodes %s belong to different clusters", a.Addr)
			case s.Level < level:
				return fmt.Errorf("this needs feature level %d, and %s has level %d until all its nodes are upgraded: %w",
					level, a.Addr, s.Level, fs.ErrNotSupported)
			}
			status := func(ctx context.Context) (*fs.Status, error) { return survey.CurrentStatus(ctx, client) }
			data := countedClient{c, bulk.NewRate(0)}
			connection := &mirror.Cluster{ID: c.Cluster, Level: s.Level, Admin: client, Data: data, Status: status,
				Mount: mountAs}
			if self != nil {
				connection.Certificates, connection.Operator = client, self.Leaf().Subject.CommonName
				connection.Authority = self.Authority()
			}
			return fn(connection)
		})
	})
}
