package csi

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"path"
	"regexp"
	"strconv"
	"strings"

	"dfs/fs"
)

// The ID of a volume is the name of its directory. The ID of a snapshot is its name in dfs, which
// also says which volume it belongs to, and how large that was. IDs have at most 128 bytes.
//
//	volume     pvc-4f1c…
//	snapshot   csi-snapshot-a53e…@pvc-4f1c…@1073741824

// plainID matches the names from which IDs are made as they are.
var plainID = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,47}$`)

const hashedID = "sha256-"

// idOf returns the ID for a name that the caller has chosen. Kubernetes chooses short names without
// special characters, but others are allowed, too.
func idOf(name string) string {
	if plainID.MatchString(name) && !strings.HasPrefix(name, hashedID) {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	return hashedID + hex.EncodeToString(sum[:16])
}

// subtreeOf returns the directory of a volume. A volume that the driver has not made can be any
// directory: its ID is the path.
func subtreeOf(directory, volume string) (string, error) {
	if strings.HasPrefix(volume, "/") {
		return fs.ParseSubtree(volume)
	}
	if !plainID.MatchString(volume) {
		return "", fmt.Errorf("there is no volume %q: %w", volume, fs.ErrNotExist)
	}
	return path.Join(directory, volume), nil
}

const snapshotPrefix = "csi-"

type snapshotID struct {
	name   string // from idOf
	volume string
	size   uint64 // bytes; the volume's quota when the snapshot was made; 0: none
}

func (s snapshotID) String() string {
	return fmt.Sprintf("%s%s@%s@%d", snapshotPrefix, s.name, s.volume, s.size)
}

// parseSnapshotID returns false for snapshots that CreateSnapshot has not made.
func parseSnapshotID(text string) (snapshotID, bool) {
	parts := strings.Split(strings.TrimPrefix(text, snapshotPrefix), "@")
	if !strings.HasPrefix(text, snapshotPrefix) || len(parts) != 3 || !plainID.MatchString(parts[0]) ||
		!plainID.MatchString(parts[1]) {
		return snapshotID{}, false
	}
	size, err := strconv.ParseUint(parts[2], 10, 64)
	return snapshotID{parts[0], parts[1], size}, err == nil
}
