package badgerstore

import (
	"errors"
	"fmt"
	"hash/crc32"
	iofs "io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/fs/durable"
	"dfs/fs/keyring"
)

// FormatFile is in the directory of each store.
const FormatFile = "FORMAT"

const (
	formatTemp    = "FORMAT.tmp"
	lockFile      = "LOCK"
	badgerDir     = "badger"
	formatVersion = 2 // 1 has only blobs that are neither compressed nor encrypted
)

// format is the content of the file FORMAT. It names the node and the cluster that the directory
// belongs to.
type format struct {
	version int
	node    fs.NodeID
	cluster string // empty: not known yet
	keys    string // codec.fingerprint; empty: nothing is encrypted
	summed  bool   // FORMAT has a checksum; older versions of dfs wrote none
}

// errSum means that FORMAT does not match its checksum.
var errSum = fmt.Errorf("%s is damaged: %w", FormatFile, fs.ErrCorrupt)

// lockDir creates the directory if necessary and locks it for this process.
func lockDir(dir string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create the data directory %s: %w", dir, addSentinel(err))
	}
	f, err := durable.Lock(filepath.Join(dir, lockFile))
	switch {
	case errors.Is(err, fs.ErrBusy):
		return nil, fmt.Errorf("the data directory %s is in use by another process: %w", dir, fs.ErrBusy)
	case err != nil:
		return nil, fmt.Errorf("the data directory %s cannot be written (user %d; check its owner and mount): %w",
			dir, os.Geteuid(), addSentinel(err))
	}
	return f, nil
}

// addSentinel adds the matching error of package fs to a system error.
func addSentinel(err error) error {
	switch {
	case errors.Is(err, iofs.ErrPermission):
		return fmt.Errorf("%w: %w", err, fs.ErrAccess)
	case errors.Is(err, unix.EROFS):
		return fmt.Errorf("%w: %w", err, fs.ErrReadOnly)
	case errors.Is(err, unix.ENOSPC):
		return fmt.Errorf("%w: %w", err, fs.ErrNoSpace)
	}
	return err
}

// openFormat checks that dir belongs to this node, and prepares it for what the store is going to
// write: want. It writes the file FORMAT if dir is empty. It also replaces a damaged one: the caller
// knows everything in it, or learns it again (SetCluster).
func openFormat(dir string, want format, log *slog.Logger) (format, error) {
	have, err := readFormat(dir)
	if errors.Is(err, iofs.ErrNotExist) {
		if err := checkEmpty(dir); err != nil {
			return format{}, err
		}
	}
	if errors.Is(err, errSum) {
		want.version = formatVersion // the blobs may have any format
	}
	if errors.Is(err, iofs.ErrNotExist) || errors.Is(err, errSum) {
		return want, writeFormat(dir, want)
	}
	if err != nil {
		return format{}, err
	}
	if have.node != want.node {
		return format{}, fmt.Errorf("the data directory %s belongs to node %q, not to this node (%q); start that node, "+
			"or give this one an empty directory: %w", dir, have.node, want.node, fs.ErrInvalid)
	}
	if have.keys != "" && have.keys != want.keys {
		return format{}, fmt.Errorf("the blobs in %s are encrypted, "+
			"and this node does not have their data keys any more; restore its file %s, or, if the other nodes work, "+
			"remove the directory %s: this node then copies its blobs from them: %w",
			dir, keyring.Name, dir, fs.ErrPermission)
	}
	if have.keys != want.keys {
		log.Warn("encryption was switched on: new blobs are encrypted, but older ones stay readable on the disk; "+
			"the manual of dfsnode says how to encrypt all", "dir", dir)
	}
	if !have.summed || have.version < want.version || have.keys != want.keys {
		have.version, have.keys = max(have.version, want.version), want.keys
		if err := writeFormat(dir, have); err != nil {
			return format{}, err
		}
	}
	return have.withCluster(dir, want.cluster)
}

// withCluster checks that dir belongs to the cluster. If FORMAT names no cluster yet, it records
// this one.
func (f format) withCluster(dir, cluster string) (format, error) {
	if cluster == "" || cluster == f.cluster {
		return f, nil
	}
	if f.cluster != "" {
		return f, fmt.Errorf("the data directory %s belongs to cluster %q, not %q; give this node an empty directory to join: %w",
			dir, f.cluster, cluster, fs.ErrWrongCluster)
	}
	f.cluster = cluster
	return f, writeFormat(dir, f)
}

// raiseFormat makes FORMAT say that the store may have compressed blobs.
func (s *Store) raiseFormat() error {
	s.formatMu.Lock()
	defer s.formatMu.Unlock()
	if s.format.version >= formatVersion {
		return nil
	}
	f := s.format
	f.version = formatVersion
	if err := writeFormat(s.cfg.Dir, f); err != nil {
		return err
	}
	s.cfg.Logger.Info("the first blob is compressed because of a policy: "+
		"an older dfsnode cannot read this data directory any more", "dir", s.cfg.Dir)
	s.format = f
	return nil
}

func checkEmpty(dir string) error {
	list, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("read the data directory %s: %w", dir, addSentinel(err))
	}
	for _, e := range list {
		switch e.Name() {
		case lockFile, formatTemp, "lost+found":
		default:
			return fmt.Errorf("the data directory %s contains %s, which does not belong to a blob store; "+
				"choose an empty directory: %w", dir, e.Name(), fs.ErrInvalid)
		}
	}
	return nil
}

func readFormat(dir string) (format, error) {
	path := filepath.Join(dir, FormatFile)
	text, err := os.ReadFile(path)
	if err != nil {
		return format{}, fmt.Errorf("read %s: %w", path, addSentinel(err))
	}
	var f format
	if content, sum, found := strings.Cut(string(text), sumKey); found {
		if sum != checksum(content) {
			return format{}, errSum
		}
		f.summed = true
	}
	for l := range strings.Lines(string(text)) {
		key, value, _ := strings.Cut(strings.TrimSpace(l), " ")
		switch key {
		case "dfs-blobs":
			f.version, err = strconv.Atoi(value)
		case "node":
			f.node = fs.NodeID(value)
		case "cluster":
			f.cluster = value
		case "keys":
			f.keys = value
		}
	}
	if err != nil || f.version == 0 {
		return format{}, fmt.Errorf("%s is damaged (%q); restore the file, "+
			"or empty the directory to rejoin as a new node: %w", path, text, fs.ErrCorrupt)
	}
	if f.version > formatVersion {
		return format{}, fmt.Errorf("the data directory %s has format %d, but this version supports only %d; "+
			"upgrade dfsnode: %w", dir, f.version, formatVersion, fs.ErrNotSupported)
	}
	return f, nil
}

const sumKey = "crc32c "

func checksum(text string) string {
	return fmt.Sprintf("%08x\n", crc32.Checksum([]byte(text), crc32.MakeTable(crc32.Castagnoli)))
}

// writeFormat replaces the file FORMAT atomically.
func writeFormat(dir string, f format) error {
	text := fmt.Sprintf("dfs-blobs %d\nnode %s\ncluster %s\n", f.version, f.node, f.cluster)
	if f.keys != "" {
		text += "keys " + f.keys + "\n"
	}
	text += sumKey + checksum(text)
	if err := durable.WriteFile(filepath.Join(dir, FormatFile), []byte(text), 0o600); err != nil {
		return fmt.Errorf("replace %s: %w", FormatFile, addSentinel(err))
	}
	return nil
}
