package leader

import (
	"dfs/fs/retry"
	"dfs/raftmeta/command"
)

// longWork is work that is too much for one command. The state remembers how far it is, so that the
// next leader continues it.
type longWork struct {
	what   string // for the log
	fault  string // is injected before each command
	isLeft func(*readView) (bool, error)
	next   command.Command // does the next part
}

// doLongWork does all long work that there is, one command of each kind at a time.
func (l *Leader) doLongWork() {
	all := []longWork{
		{"count the usage for a new or removed quota", "quotascan.propose", (*readView).QuotaScanning,
			&command.QuotaScan{Inodes: 1024}},
		{"update the blobs of a removed node", "forgetreplicas.propose", (*readView).ForgettingReplicas,
			&command.ForgetReplicas{Blobs: 4096}},
		{"index the blobs of each node", "indexreplicas.propose", (*readView).IndexingReplicas,
			&command.IndexReplicas{Blobs: 1024}},
		{"delete the records of a removed snapshot", "forgethistory.propose", (*readView).ForgettingHistory,
			&command.ForgetHistory{Records: 4096}},
		{"free the data of a truncated file", "freetail.propose", (*readView).FreeingTails,
			&command.FreeTail{Extents: reapExtents}},
	}
	for l.ctx.Err() == nil {
		did, failed := false, false
		for i := range all {
			more, err := l.stepLongWork(&all[i])
			if err != nil && l.ctx.Err() == nil {
				l.logger.Warn("cannot "+all[i].what+"; trying again", "err", err)
			}
			did, failed = did || more, failed || err != nil
		}
		if !did || failed {
			_ = retry.Sleep(l.ctx, l.cfg.Steps)
		}
	}
}

// stepLongWork proposes the next command, if there is work left.
func (l *Leader) stepLongWork(w *longWork) (did bool, err error) {
	err = l.local(func(v *readView) (err error) {
		did, err = w.isLeft(v)
		return err
	})
	if err != nil || !did {
		return false, err
	}
	if err := l.cfg.Faults.At(w.fault); err != nil {
		return false, err
	}
	_, err = l.change(l.ctx, w.next)
	return true, err
}
