package fusefs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"unsafe"

	"dfs/fs"
	"dfs/fs/access"

	"golang.org/x/sys/unix"
)

// Commands find the past of a directory under a name that they get by pastNameIoctl. "dfs undelete" then
// has the mount restore a file. That takes the steps of a clone of the directory, with a request
// after the token.

// pastNameMessage is the reply to pastNameIoctl.
type pastNameMessage [64]byte

// pastNameIoctl is _IOR('d', 18, pastNameMessage).
const pastNameIoctl = 2<<30 | uint32(unsafe.Sizeof(pastNameMessage{}))<<16 | 'd'<<8 | 18

// ErrOldMount means that a directory is not served by this version of dfsmount.
var ErrOldMount = errors.New(
	`it is not on a mount of this version of dfs; if it is on an older one, run "dfs mount upgrade --all"`)

// PastName returns a name that works like fs.SnapshotDir in each directory of the mount that has dir, until
// the mount's process is replaced.
func PastName(dir string) (string, error) {
	opened, err := os.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return "", err
	}
	defer opened.Close() // nothing was written
	var name pastNameMessage
	if err = ioctl(opened, pastNameIoctl, &name); errors.Is(err, unix.ENOTTY) {
		err = ErrOldMount
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", dir, err)
	}
	return cString(name[:]), nil
}

// Restoration is an access.Restoration with paths of this machine.
type Restoration struct {
	Dir   string   // whose past has the file
	From  []string // the path of the file below the fs.SnapshotDir of Dir
	To    string
	Below []string
	All   bool
}

// Restore has a mount run access.Tree.Restore. progress is as for Clone.
func Restore(ctx context.Context, r Restoration, progress func(done, total uint64)) (access.Restored, error) {
	dir, err := os.Open(r.Dir)
	if err != nil {
		return access.Restored{}, err
	}
	defer dir.Close() // nothing was written
	mode := restoreRemoval
	if r.All {
		mode = restoreAll
	}
	request := strings.Join([]string{mode, strings.Join(r.From, "/"), strings.Join(r.Below, "/")}, requestSeparator)
	last, err := runClone(ctx, dir, requestSeparator+request, r.To, progress)
	return access.Restored{Earlier: last.Total}, err
}

// The parts of a request to restore: the mode, Restoration.From and Restoration.Below.
const (
	requestSeparator = "//" // no path has it
	restoreRemoval   = "removal"
	restoreAll       = "all"
)

// parseRestoration decodes a request, without its destination. Any program may have written it.
func parseRestoration(request string) (*access.Restoration, error) {
	parts := strings.Split(strings.Clone(request), requestSeparator)
	if len(parts) != 3 || parts[0] != restoreRemoval && parts[0] != restoreAll {
		return nil, fs.ErrInvalid
	}
	split := func(path string) []string { return strings.FieldsFunc(path, func(r rune) bool { return r == '/' }) }
	r := &access.Restoration{From: access.Path{Names: split(fs.SnapshotDir + "/" + parts[1])}, Below: split(parts[2])}
	r.All = parts[0] == restoreAll
	if slices.ContainsFunc(slices.Concat(r.From.Names, r.Below), func(name string) bool { return name == "." || name == ".." }) {
		return nil, fs.ErrInvalid
	}
	return r, nil
}
