package node

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"dfs/cluster"
	"dfs/cluster/pki"
	"dfs/cmd/dfsnode/console"
	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/survey"
	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/rest"
	"dfs/fs/userdb"
	"dfs/raftmeta/metarpc"
	"dfs/raftmeta/state"
)

// newConsole returns the web console. client asks for the status. patient makes the calls of operators,
// which wait for a new leader.
func (h *httpPorts) newConsole(files *rest.Server, client, patient *metarpc.Client) *console.Console {
	return console.New(console.Config{
		Node:    h.n.dir.ID,
		Examine: func(ctx context.Context) (*diagnosis.Examination, error) { return h.n.examine(ctx, client) },
		Leader: func(ctx context.Context) (*fs.Status, error) {
			s, err := h.n.currentStatus(ctx)
			if err != nil {
				return nil, err
			}
			return survey.FromLeader(ctx, client, s), nil
		},
		Snapshots: h.snapshots,
		Space: func() (d fs.Document, err error) {
			if !h.n.opened() || h.n.applied() == 0 { // only a node with the metadata has the figures
				return d, nil
			}
			err = h.n.meta.Local(func(v state.View, _ uint64) (err error) {
				d, err = v.Document(fs.DocumentSpace)
				return err
			})
			return d, err
		},
		Cluster: patient,
		Protect: func(next http.Handler) http.Handler { return h.forCluster(files, next) },
		Account: files.Protect(func(w http.ResponseWriter, r *http.Request, a *access.Account) error {
			w.Header().Set("Content-Type", "application/json")
			w.Header().Set("Cache-Control", "no-store")
			_, operator := operatorOf(r, a)
			// This fails only if the client has disconnected.
			_ = json.NewEncoder(w).Encode(console.Account{Name: nameOf(r, a), Directory: a.Directory,
				ReadOnly: a.ReadOnly, Files: !a.NoFiles, Cluster: seesCluster(a), Operator: operator})
			return nil
		}),
		Logger: h.n.log,
	})
}

// snapshots lists the snapshots that the local state knows, or, without one, the leader.
func (h *httpPorts) snapshots(ctx context.Context) (list []fs.Snapshot, schedule fs.SnapshotSchedule, err error) {
	if !h.n.opened() {
		return nil, schedule, errStarting
	}
	if h.n.applied() == 0 {
		err = h.n.peers.AtLeader(h.n.meta.ClusterID(), statusTimeout, func(c *metarpc.Client) error {
			list, schedule, err = c.Snapshots(ctx)
			return err
		})
		return list, schedule, err
	}
	err = h.n.meta.Local(func(v state.View, _ uint64) (err error) {
		if list, err = v.Snapshots(true); err == nil {
			schedule, err = v.SnapshotSchedule()
		}
		return err
	})
	return list, schedule, err
}

// forCluster returns a handler that refuses requests of those who may not see the state of the cluster.
// It marks the requests of operators.
func (h *httpPorts) forCluster(files *rest.Server, next http.Handler) http.Handler {
	return files.Protect(func(w http.ResponseWriter, r *http.Request, a *access.Account) error {
		if !seesCluster(a) {
			return fmt.Errorf("the state of the cluster is not for accounts and certificates that are restricted to a "+
				"directory or to users: %w", fs.ErrAccess)
		}
		if name, ok := operatorOf(r, a); ok {
			ctx := console.WithOperator(r.Context(), name)
			ctx = fs.WithOperator(ctx, fs.Operator{User: name + " in the console from " + r.RemoteAddr})
			if r.TLS != nil {
				if !h.n.certs.knowsRevoked.Load() {
					return errRevokedUnknown
				}
				ctx = cluster.ForOperator(ctx, name)
			}
			r = r.WithContext(ctx)
		}
		next.ServeHTTP(w, r)
		return nil
	})
}

// operatorOf returns the name of the sender of a request, if the sender could also manage the cluster
// with the dfs command. With TLS that needs a certificate with the role admin, which a browser may show
// in addition to the account that it needs for files. Without TLS it needs the rights of root without
// a secret, because accounts and tokens are for files only. A proxy does not pass its rights on
// to its clients.
func operatorOf(r *http.Request, a *access.Account) (name string, ok bool) {
	if !seesCluster(a) || access.IsForwarded(r) {
		return "", false
	}
	if r.TLS != nil {
		peer, err := pki.PeerOf(*r.TLS)
		return peer.Name, err == nil && peer.Role == pki.RoleAdmin
	}
	return nameOf(r, a), a.User.Root && r.Header.Get("Authorization") == ""
}

// seesCluster reports whether an account may see the state of the cluster, which has all mounts.
func seesCluster(a *access.Account) bool { return a.Directory == "" && !a.Squashed }

// nameOf returns the name of an account, of a certificate or of a user of this machine.
func nameOf(r *http.Request, a *access.Account) string {
	if a.Name != "" {
		return a.Name
	}
	if r.TLS != nil {
		if peer, err := pki.PeerOf(*r.TLS); err == nil {
			return peer.Name
		}
	}
	return cmp.Or(userdb.UserName(a.User.UID), fmt.Sprintf("user %d", a.User.UID))
}

// recordHistory records the activity of the mounts for the web console, until Close.
func (h *httpPorts) recordHistory(context.Context) error {
	if h.console != nil {
		h.n.background("history of the web console", h.console.Record)
	}
	return nil
}
