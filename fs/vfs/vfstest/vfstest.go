// Package vfstest lets tests outside of fs replace the process of a mount.
package vfstest

import (
	"dfs/fs/internal/ledger"
	"dfs/fs/vfs"
)

// Predecessor reads the ledger of a mount that has left or died. The ledger owns fd afterwards.
func Predecessor(fd int) (*vfs.Predecessor, error) {
	l, err := ledger.Open(fd)
	if err != nil {
		return nil, err
	}
	return vfs.LoadPredecessor(l)
}
