package leases

import (
	"errors"
	"slices"

	"dfs/fs"
)

// View is what WithoutCapabilities reads: the state as it is applied now.
type View interface {
	Getxattr(fs.Ino, string) ([]byte, error)
}

// WithoutCapabilities returns tx with one more operation at its end for each file of changed that
// has file capabilities and is changed by tx (fs.Changed): their removal. It returns tx itself if
// there is no such file. It is called between Begin and End, so that no other transaction can set
// capabilities meanwhile.
//
// The removal is an operation of its own because nodes of all versions carry it out alike. A new
// meaning of the operations that change a file would make the replicas differ while a cluster is
// being upgraded.
func WithoutCapabilities(tx *fs.Tx, changed []fs.Ino, now View) (*fs.Tx, error) {
	left := make(map[fs.Ino]bool, len(changed))
	for _, ino := range changed {
		left[ino] = true
	}
	var removals []fs.Op
	for _, op := range tx.Ops {
		e := op.Effects()
		delete(left, e.Creates) // a new file has no capabilities
		ino := e.Data
		if !left[ino] {
			continue
		}
		delete(left, ino)
		has, err := capable(now, ino)
		if err != nil {
			return nil, err
		}
		if has {
			removals = append(removals, &fs.Removexattr{Ino: ino, Name: fs.CapabilityXattr, Time: lastChange(tx, ino)})
		}
	}
	if len(removals) == 0 {
		return tx, nil
	}
	more := *tx
	more.Ops = slices.Concat(tx.Ops, removals)
	return &more, nil
}

func capable(now View, ino fs.Ino) (bool, error) {
	_, err := now.Getxattr(ino, fs.CapabilityXattr)
	if errors.Is(err, fs.ErrNoXattr) || errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// lastChange is the ctime that tx leaves a file with, which the removal must not set back.
func lastChange(tx *fs.Tx, ino fs.Ino) (last fs.Time) {
	for _, op := range tx.Ops {
		if e := op.Effects(); e.Time != 0 && slices.Contains(e.Changes, ino) {
			last = e.Time
		}
	}
	return last
}
