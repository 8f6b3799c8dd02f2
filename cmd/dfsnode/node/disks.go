package node

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"golang.org/x/time/rate"

	"dfs/blob"
	"dfs/blob/badgerstore"
	"dfs/blob/disks"
	"dfs/blob/replica"
	"dfs/cmd/dfsnode/diskprocess"
	"dfs/cmd/dfsnode/internal/diskclass"
	"dfs/cmd/dfsnode/node/internal/datadir"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/printable"
	"dfs/fs"
)

// localStore is the store of this node: on one disk or on several.
type localStore interface {
	replica.LocalStore
	SetCluster(id string) error
	Failed() <-chan error
	Close() error
}

// homeStore is the store on the disk with the metadata, as one of several. If that disk hangs, the
// whole node does.
type homeStore struct {
	*badgerstore.Store
	device uint64
	class  string
}

func (h homeStore) Class() string { return h.class }

func (h homeStore) Device() uint64 { return h.device }

func (homeStore) Hangs() bool { return false }

// Close does nothing, because the node closes the store itself.
func (homeStore) Close() error { return nil }

// classedProcess is the store on a disk of --store.
type classedProcess struct {
	*diskprocess.Process
	class string
}

func (p classedProcess) Class() string { return p.class }

// classes returns fs.Load.Classes. all is the usage of the whole store.
func (n *Node) classes(all *blob.Usage) fs.NodeClasses {
	if n.disks != nil {
		return n.disks.Classes(context.Background()) // from memory and statfs
	}
	return fs.NodeClasses{{Class: n.homeClass, TotalBytes: all.TotalBytes, FreeBytes: all.FreeBytes + all.FreeingBytes}}
}

// classedDisks returns nil if the node has only one disk.
func (n *Node) classedDisks() replica.ClassedDisks {
	if n.disks == nil {
		return nil
	}
	return n.disks
}

// openDisks opens the disks of --store. Those that cannot be opened do not stop the node.
func (n *Node) openDisks(ctx context.Context) (err error) {
	var home homeStore
	if path := n.dir.Sub(datadir.Blobs); n.home != nil {
		if home.device, err = diskprocess.DeviceOf(path); err != nil {
			return err
		}
		n.homeClass = cmp.Or(n.cfg.ClassOf(n.cfg.Dir), diskclass.Of(path))
		home.Store, home.class = n.home, n.homeClass
	}
	if len(n.cfg.Stores) == 0 {
		return nil
	}
	cfg := disks.Config{Paths: n.cfg.Stores, HomePath: n.dir.Sub(datadir.Blobs),
		Record: n.dir.Sub(datadir.Disks), Open: n.diskOpener(), Fence: n.fenced,
		Lost: n.diskLost, Bad: n.keeper.suspect, IsDamaged: n.keeper.damage.Has,
		Moved: n.keeper.tell((*replica.Keeper).Moved), MaxBytes: uint64(n.cfg.MaxBytes), Faults: n.deps.Faults, Logger: n.log}
	if n.home != nil {
		cfg.Home = home
	}
	if n.disks, err = disks.Open(ctx, cfg); err != nil {
		return err
	}
	n.store = n.disks
	n.onClose("disks", n.disks.Close)
	return nil
}

// diskOpener returns the function for disks.Config.Open.
func (n *Node) diskOpener() func(context.Context, string, bool) (disks.Store, error) {
	startLogs := map[string]*rate.Limiter{} // a failed disk is tried twice a minute, for ever
	for _, path := range n.cfg.Stores {
		startLogs[path] = rate.NewLimiter(rate.Every(10*time.Minute), 32)
	}
	return func(ctx context.Context, path string, create bool) (disks.Store, error) {
		p, err := diskprocess.Start(ctx, diskprocess.Config{Path: path, Node: n.dir.ID, Create: create, Apart: n.dir.Path,
			Keys: n.keys.Plain(), Compress: n.cfg.Compress, ReserveBytes: uint64(n.cfg.Reserve),
			MaxBytes: uint64(n.cfg.MaxBytes), MemoryBytes: uint64(config.DiskMemory(&n.cfg)),
			Debug: n.log.Enabled(ctx, slog.LevelDebug), StartLog: startLogs[path]}, n.log)
		if err != nil {
			return nil, err // not p, which is nil but would not be as a disks.Store
		}
		return classedProcess{p, cmp.Or(n.cfg.ClassOf(path), p.Class())}, nil
	}
}

// diskStatus describes the disks for the status, the metrics and the console, which all need UTF-8.
func (n *Node) diskStatus(ctx context.Context) []fs.DiskStatus {
	list := n.listDisks(ctx)
	for i, d := range list {
		list[i].HasMetadata = d.Path == n.dir.Sub(datadir.Blobs)
		list[i].Path, list[i].Error = printable.UTF8(d.Path), printable.UTF8(d.Error)
	}
	return list
}

func (n *Node) listDisks(ctx context.Context) []fs.DiskStatus {
	if n.disks != nil {
		return n.disks.Disks(ctx)
	}
	d := fs.DiskStatus{Path: n.dir.Sub(datadir.Blobs), State: fs.DiskWorks, Class: n.homeClass}
	if u, err := n.home.Usage(ctx); err == nil {
		d.TotalBytes, d.FreeBytes, d.Blobs, d.ReadOnly = u.TotalBytes, u.FreeBytes, u.Blobs, u.ReadOnly
	}
	return []fs.DiskStatus{d}
}

// changeDisk takes a path as diskStatus shows it.
func (n *Node) changeDisk(path string, change fs.DiskChange) error {
	if n.disks == nil {
		return fmt.Errorf("this node has only the disk of its data directory; start it with --store for each "+
			"further disk: %w", fs.ErrInvalid)
	}
	for _, d := range n.disks.Disks(context.Background()) {
		if printable.UTF8(d.Path) == path {
			return n.disks.Change(d.Path, change)
		}
	}
	return n.disks.Change(path, change)
}

// diskLost tells the leader and the keeper that a disk has failed or returned. It does not block.
func (n *Node) diskLost() {
	n.losses.Add()
	n.keeper.tell((*replica.Keeper).Inspect)()
}
