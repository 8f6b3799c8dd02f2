// Package virtual adds the directories that the cluster does not store to a mount: .dfs, with the
// status files, and .snapshots, with the past of a directory. Each is a layer that wraps a fuse.RawFileSystem,
// recognizes its own nodes by their ids, and passes all other requests on.
//
// Caveat: the kernel checks only the permissions that a file had in its snapshot; see permissions.go.
package virtual

import (
	"context"
	"maps"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/internal/ledger"
	"dfs/fs/vfs"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// Config has the functions by which the virtual directories reach the rest of the mount.
type Config struct {
	StatusFiles map[string]func() string    // returns the text of each file; nil: no status directory
	Losses      func(withPaths bool) string // returns the end of the file "status"
	Places      []*ledger.Place             // of inodes in snapshots, from earlier processes
	// PastName leads to the snapshots of any directory, for any user. It is random, so that only a program
	// which asks the mount can know it, and not the visitor of a server.
	PastName string
	// SnapshotDirs resolves fs.SnapshotDir in the same way. Otherwise it exists only in the root of the
	// filesystem, and only for root, or for the one user of a Private mount.
	SnapshotDirs, Private bool
	Sync                  func(*protocol.Request) error // serves the fsync(2) of a status file
	// Copy serves a COPY_FILE_RANGE from a file in a snapshot to a present file.
	Copy func(*protocol.Request, *fuse.CopyFileRangeIn, Source) (written uint32, err error)
}

// Source is an open file from which a range can be copied.
type Source interface {
	CopyTo(context.Context, *vfs.Handle, fs.Clone) (uint64, error)
}

func Wrap(conn *protocol.Conn, inner fuse.RawFileSystem, cfg *Config) fuse.RawFileSystem {
	inner = &readOnly{RawFileSystem: inner, reserved: cfg.StatusFiles != nil}
	l := conn.FS.Ledger()
	if cfg.StatusFiles != nil {
		names := slices.Sorted(maps.Keys(cfg.StatusFiles))
		status := &statusDir{RawFileSystem: inner, Config: cfg, conn: conn, names: names, created: time.Now()}
		status.open.SetProcess(l.Process.Load())
		inner = status
	}
	past := &snapshotDirs{RawFileSystem: inner, Config: cfg, conn: conn,
		places: pastPlaces{records: l.Places, nodes: map[uint64]*ledger.Place{}}}
	past.files.SetProcess(l.Process.Load())
	for _, record := range cfg.Places {
		past.places.nodes[record.Node] = record
	}
	return past
}
