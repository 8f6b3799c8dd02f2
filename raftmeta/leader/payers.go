package leader

import (
	"context"

	"dfs/fs"
)

// payingTree is the quota tree that an addition belongs to.
type payingTree struct {
	tree      fs.Ino
	counting  bool   // the quota scan may change it
	elsewhere bool   // a link or rename may change it
	prepaid   uint64 // bytes that only this file may add; see fs.Announce
	class     string // of the disks for new data
}

// payers returns the tree of an addition. ErrAccess: the session may not see the inode.
func (l *Leader) payers(ctx context.Context, s fs.Session, add *fs.Addition) (p payingTree, err error) {
	err = l.read(ctx, func(snap *readView) error {
		if s.HidesFiles() {
			record, err := snap.session(s)
			if err == nil {
				err = snap.As(record).CheckAccess(add.Ino)
			}
			if err != nil {
				return err
			}
		}
		if p.tree, _, err = snap.PayersOfAddition(add); err == nil {
			p.counting, err = snap.PayersMayChange(add.Ino)
		}
		if err == nil {
			p.elsewhere, err = snap.HasNameElsewhere(add.Ino)
		}
		if err == nil {
			p.prepaid, _, err = snap.Prepaid(add.Ino)
		}
		if err == nil {
			p.class, err = snap.classOfNewData(add.Ino)
		}
		return err
	})
	return p, err
}

// classOfNewData returns the class of disks that the policy of an inode wants; "": any.
func (s *readView) classOfNewData(ino fs.Ino) (string, error) {
	policy, err := s.FilePolicy(ino)
	return policy.ClassOf(false), err
}
