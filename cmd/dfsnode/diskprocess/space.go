package diskprocess

import (
	"fmt"

	"dfs/fs"
	"dfs/fs/durable"
)

// sharedDisk is the directory of a store on a disk that other programs may fill. It implements
// badgerstore.SharedDisk, so that the store refuses a write instead of dying of SIGBUS.
type sharedDisk string

func (sharedDisk) Reserve() uint64 { return 0 }

func (dir sharedDisk) Admit(n int) error {
	_, free, err := durable.DiskSpace(string(dir))
	if err == nil && free < uint64(n) {
		durable.AwaitFreed(string(dir))
		_, free, err = durable.DiskSpace(string(dir))
	}
	if err == nil && free < uint64(n) {
		err = fmt.Errorf("the disk of %s has only %d bytes free: %w", dir, free, fs.ErrNoSpace)
	}
	return err
}
