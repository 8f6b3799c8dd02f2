// Package datadir opens a node's data directory: it locks it, and reads the node's name and the keys that encrypt
// the data. ../../DESIGN.md lists the files.
package datadir

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"dfs/cmd/internal/localfs"
	"dfs/fs"
	"dfs/fs/durable"
	"dfs/fs/keyring"
	"dfs/fs/retry"
)

const (
	lockName = "LOCK"
	nodeName = "NODE"
	format   = "dfs-node 1"
)

// Names in the data directory.
const (
	Blobs     = "blobs"     // directory of the blob store
	Meta      = "meta"      // directory of the metadata
	Damaged   = "DAMAGED"   // file that lists the copies that could not be healed
	Disks     = "DISKS"     // file that lists the disks of --store
	Incidents = "INCIDENTS" // file of package incidents
	Scrub     = "scrub"     // file with the position of the check of all blobs
)

// validName restricts the names of nodes, which appear in status tables, in logs and on disk.
var validName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

// Dir is a node's data directory. It stays locked until Close.
type Dir struct {
	Path string
	ID   fs.NodeID
	lock *os.File
}

// Open creates or opens the data directory and locks it. name is the value of --name. If
// it is empty, the node keeps the name in the directory, or gets a random one if the directory is
// new.
func Open(path, name string) (*Dir, error) {
	if name != "" && !validName.MatchString(name) {
		return nil, fmt.Errorf("node name %q: want up to 63 letters, digits, dots, dashes or underscores: %w",
			name, fs.ErrInvalid)
	}
	if info, err := os.Stat(path); err == nil && !info.IsDir() {
		return nil, fmt.Errorf("data directory %s is a file: choose another with --dir: %w", path, fs.ErrNotDir)
	}
	if err := checkMounted(path); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, Unusable(path, err)
	}
	if err := checkOwner(path); err != nil { // before writing anything there
		return nil, err
	}
	lock, err := lockDirectory(path)
	if err != nil {
		return nil, err
	}
	d := &Dir{Path: path, lock: lock}
	if d.ID, err = readName(path, name); err != nil {
		return nil, errors.Join(err, durable.Unlock(lock))
	}
	return d, nil
}

// Unusable returns the error for a data directory that cannot be read or written.
func Unusable(path string, err error) error {
	return fmt.Errorf("data directory %s cannot be used: %w (choose another with --dir)", path, err)
}

func lockDirectory(path string) (*os.File, error) {
	lock, err := durable.Lock(filepath.Join(path, lockName))
	switch {
	case errors.Is(err, fs.ErrBusy):
		return nil, fmt.Errorf("data directory %s is in use by another dfsnode: stop that one, "+
			"or choose another directory with --dir: %w", path, fs.ErrBusy)
	case err != nil:
		return nil, Unusable(path, err)
	}
	return lock, nil
}

// readName reads the node's name from the directory. If the directory is new, it chooses and writes
// one.
func readName(path, name string) (fs.NodeID, error) {
	data, err := os.ReadFile(filepath.Join(path, nodeName))
	if errors.Is(err, os.ErrNotExist) {
		return initDirectory(path, name)
	}
	if err != nil {
		return "", Unusable(path, err)
	}
	head, id, _ := strings.Cut(strings.TrimSpace(string(data)), "\n")
	if head != format {
		return "", fmt.Errorf("data directory %s has the format %q, but this dfsnode only knows %q: "+
			"use the version that created it; %s: %w",
			path, head, format, adviseDamaged(path, name), fs.ErrNotSupported)
	}
	if !validName.MatchString(id) {
		return "", fmt.Errorf("data directory %s: the node's name in the file %s is damaged: %s: %w",
			path, nodeName, adviseDamaged(path, name), fs.ErrCorrupt)
	}
	if name != "" && name != id {
		return "", fmt.Errorf("data directory %s belongs to node %s, not to %s: leave --name out or choose another "+
			"directory with --dir; %s: %w", path, id, name, adviseDamaged(path, name), fs.ErrInvalid)
	}
	return fs.NodeID(id), nil
}

// adviseDamaged says how to restore the file with the node's name. It has no checksum, because older
// versions of dfs would refuse it.
func adviseDamaged(path, name string) string {
	return fmt.Sprintf("if the file was damaged, replace it: printf '%s\\n%s\\n' >%s",
		format, cmp.Or(name, "NAME"), filepath.Join(path, nodeName))
}

// checkOwner returns an error if the directory contains files of another program.
func checkOwner(path string) error {
	entries, err := os.ReadDir(path)
	if err != nil {
		return Unusable(path, err)
	}
	foreign := ""
	for _, e := range entries {
		switch name := e.Name(); {
		case name == nodeName:
			return nil
		case name != lockName && name != "lost+found" && !strings.HasPrefix(name, nodeName+"."):
			foreign = name
		}
	}
	if foreign != "" {
		return fmt.Errorf("data directory %s contains %s and was not created by dfsnode: "+
			"choose an empty one with --dir: %w", path, foreign, fs.ErrExist)
	}
	return nil
}

// initDirectory writes the node's name to a new data directory.
func initDirectory(path, name string) (fs.NodeID, error) {
	if err := checkOwner(path); err != nil {
		return "", err
	}
	if name == "" {
		name = chooseName()
	}
	if err := durable.WriteFile(filepath.Join(path, nodeName), []byte(format+"\n"+name+"\n"), 0o600); err != nil {
		return "", Unusable(path, err)
	}
	return fs.NodeID(name), nil
}

// chooseName returns the host name with a random suffix, because two nodes may run on one host.
func chooseName() string {
	host, err := os.Hostname()
	if err != nil || !validName.MatchString(host) {
		host = "node"
	}
	host, _, _ = strings.Cut(host, ".")
	host = host[:min(len(host), 40)]
	var random [4]byte
	_, _ = rand.Read(random[:]) // never fails
	return host + "-" + hex.EncodeToString(random[:])
}

func (d *Dir) Sub(name string) string { return filepath.Join(d.Path, name) }

func (d *Dir) Close() error { return durable.Unlock(d.lock) }

// keyCommandRetryTime is how long --encryption-key-command is repeated if it fails: after a power cut,
// a key server may start later than the nodes.
const keyCommandRetryTime = 3 * time.Minute

// ReadKeys reads the keys with which the data on disk is encrypted.
func (d *Dir) ReadKeys(ctx context.Context, source keyring.Source, log *slog.Logger) (keys *keyring.Keys, err error) {
	masters, err := source.Read(ctx)
	wait := retry.Backoff{Min: time.Second, Max: 10 * time.Second}
	for began := time.Now(); err != nil && ctx.Err() == nil && source.Command != "" && time.Since(began) < keyCommandRetryTime; {
		log.Warn("the node cannot start without its encryption key, and tries again", "err", err)
		if err := wait.Sleep(ctx); err != nil {
			return nil, err
		}
		masters, err = source.Read(ctx)
	}
	if err == nil {
		keys, err = keyring.Open(d.Path, masters)
	}
	if errors.Is(err, fs.ErrPermission) {
		err = fmt.Errorf("%w (set --encryption-key or --encryption-key-command)", err)
	}
	return keys, err
}

// checkMounted refuses a new data directory whose disk is not mounted. The node would take its disk for
// replaced, and copy its data to the disk below.
func checkMounted(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, nodeName)); !errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return localfs.CheckMounted(dir)
}
