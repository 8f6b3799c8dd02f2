package memleader

import (
	"context"
	"errors"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/leader"
)

const (
	operateMax   = 30 * time.Second // the default OpTimeout of the real client
	operatePause = 10 * time.Millisecond
)

// operate runs an operator's call that flushes the mounts. A new leader refuses it until they have
// reclaimed their leases. So operate repeats it, as the client in package metarpc does.
func (c *Cluster) operate(ctx context.Context, call func(*leader.Leader) error) error {
	for began := time.Now(); ; {
		err := call(c.present())
		if !errors.Is(err, fs.ErrUnavailable) || time.Since(began) >= operateMax {
			return err
		}
		if ended := retry.Sleep(ctx, operatePause); ended != nil {
			return errors.Join(err, ended)
		}
	}
}
