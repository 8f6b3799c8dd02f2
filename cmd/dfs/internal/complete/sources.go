package complete

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/spf13/cobra"

	"dfs/cluster"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/internal/manage"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

// request is a command line whose next word is wanted.
type request struct {
	options *admin.Options
	cmd     *cobra.Command
	args    []string // before that word
}

// source lists the completions for one argument or flag.
type source func(*request) []string

func fixed[T ~string](values ...T) source {
	return func(*request) []string { return each(values, func(v T) string { return string(v) }) }
}

// none is for a name that the user makes up.
func none(*request) []string { return nil }

// ask returns the reply of the cluster, or the zero value after an error.
func ask[T any](r *request, call func(*metarpc.Client, context.Context) (T, error)) (reply T) {
	if r.options.Load(r.cmd) != nil {
		return reply
	}
	r.options.Timeout = min(r.options.Timeout, waitMax)
	ctx, cancel := context.WithTimeout(r.cmd.Context(), waitMax)
	defer cancel()
	_ = r.options.Connect(ctx, func(ctx context.Context, c *metarpc.Client) (err error) { // the command will report it
		reply, err = call(c, ctx)
		return err
	})
	return reply
}

// each returns the name of each element. An empty name is not offered.
func each[T any](list []T, name func(T) string) (names []string) {
	for _, element := range list {
		names = append(names, name(element))
	}
	return names
}

func status(r *request) *fs.Status { return cmp.Or(ask(r, r.firstStatus), &fs.Status{}) }

// firstStatus asks all nodes of --addr at once. Asked in turn, one that hangs would use up waitMax.
func (r *request) firstStatus(c *metarpc.Client, ctx context.Context) (*fs.Status, error) {
	addrs, err := cluster.ParseAddrs(r.options.Addr, cluster.PortRPC)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var first atomic.Pointer[fs.Status]
	var asking sync.WaitGroup
	for _, addr := range addrs {
		asking.Go(func() {
			if s, err := c.Admin(addr).Status(ctx); err == nil && s.Cluster != "" && first.CompareAndSwap(nil, s) {
				cancel()
			}
		})
	}
	asking.Wait()
	if first.Load() == nil {
		return nil, fs.ErrUnavailable
	}
	return first.Load(), nil
}

func members(r *request) []fs.NodeStatus {
	return slices.DeleteFunc(status(r).Nodes, func(n fs.NodeStatus) bool { return !n.Member })
}

func nodes(r *request) []string {
	return each(members(r), func(n fs.NodeStatus) string { return string(n.ID) })
}

func zones(r *request) []string {
	return each(members(r), func(n fs.NodeStatus) string { return n.Zone })
}

func classes(r *request) []string {
	names := []string{fs.PolicyAny}
	for _, n := range members(r) {
		names = append(names, each(n.Load.Classes.List(), func(c fs.ClassSpace) string { return c.Class })...)
	}
	return names
}

// disks are those of the node in the first argument.
func disks(r *request) []string {
	return ask(r, func(c *metarpc.Client, ctx context.Context) ([]string, error) {
		s, err := r.firstStatus(c, ctx)
		if err != nil {
			return nil, err
		}
		addr, err := manage.AddrOf(s, fs.NodeID(r.args[0]))
		if err != nil {
			return nil, err
		}
		if s, err = c.Admin(addr).Status(ctx); err != nil {
			return nil, err
		}
		return each(s.Disks, func(d fs.DiskStatus) string { return d.Path }), nil
	})
}

func mounts(r *request) []string {
	return each(status(r).Sessions, func(m fs.SessionStatus) string { return m.Mount.Host + ":" + m.Mount.Path })
}

func limitedMounts(r *request) []string {
	limits := slices.DeleteFunc(status(r).RateLimits, func(l fs.RateLimit) bool { return l.Account != "" })
	return each(limits, func(l fs.RateLimit) string { return l.Host + ":" + l.Path })
}

func backupPlaces(r *request) []string {
	return each(status(r).Backups, func(b fs.BackupStatus) string { return b.Place })
}

func snapshots(r *request) []string {
	return ask(r, func(c *metarpc.Client, ctx context.Context) ([]string, error) {
		list, _, err := c.Snapshots(fs.WithoutSnapshotSizes(ctx))
		return each(list, func(s fs.Snapshot) string { return s.Name }), err
	})
}

func accounts(r *request) []string {
	return each(ask(r, (*metarpc.Client).Accounts), func(a fs.Account) string { return a.Name })
}

func tokens(r *request) []string {
	return each(ask(r, (*metarpc.Client).Tokens), func(t fs.JoinToken) string { return t.ID })
}
