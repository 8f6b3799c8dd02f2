// Package machine applies commands to the whole state. It runs transactions by the rules of package
// posix, and keeps the cluster's own records: sessions, nodes, blobs, quotas, policies and snapshots.
//
// It must be deterministic: no clock, no randomness, no goroutines, and no order of Go maps.
package machine

import (
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

type Reply struct {
	// Err is the reason why the command was refused. For a Tx or an Abort it means that there is no
	// result to return: ErrFenced (the session has ended), ErrStale (the transaction was decided,
	// but its result has been deleted), ErrReadOnly, ErrBusy (posix.ErrTailInTheWay), or
	// ErrUnavailable (the cluster is not initialized yet, or the session is suspended).
	Err fs.Code
	// Tx is the result of a Tx or an Abort. It has an Err of its own.
	Tx      *fs.TxResult
	Session fs.Session  // of OpenSession
	Inos    fs.InoRange // of AllocInos
}

func Apply(kv record.KV, index uint64, cmd command.Command) (Reply, error) {
	reply, err := apply(kv, index, cmd)
	if refused, ok := errors.AsType[record.Refusal](err); ok {
		return Reply{Err: refused.Sentinel.Code}, nil
	}
	if err != nil {
		return Reply{}, fmt.Errorf("apply %T at index %d: %w", cmd, index, err)
	}
	return reply, nil
}

func apply(kv record.KV, index uint64, cmd command.Command) (Reply, error) {
	c, err := newChange(kv, index)
	if err != nil {
		return Reply{}, err
	}
	if first, ok := cmd.(*command.Init); ok {
		return Reply{}, c.commit(kv, c.initCluster(first))
	}
	if !c.initialized {
		return Reply{}, record.Refuse(fs.ErrUnavailable)
	}
	// partial: applyOther has the other commands
	switch m := cmd.(type) {
	case *command.Tx:
		c.quotas.mayOverdraw = m.Acknowledged
		return applyTx(kv, c, &m.Tx)
	case *command.Abort:
		return applyAbort(kv, c, m)
	}
	reply := Reply{}
	return reply, c.commit(kv, c.applyOther(cmd, &reply))
}

// applyOther executes every command but Init, Tx and Abort.
func (c *change) applyOther(cmd command.Command, reply *Reply) (err error) {
	switch m := cmd.(type) {
	case *command.OpenSession:
		reply.Session, err = c.sessions.openSession(m)
	case *command.EndSession:
		err = c.sessions.endSession(m)
	case *command.Suspend:
		err = c.sessions.suspend(m)
	case *command.NoteLocks:
		err = c.sessions.noteLocks(m)
	case *command.MarkAbsence:
		err = c.sessions.markAbsence(m)
	case *command.AllocInos:
		reply.Inos, err = c.sessions.allocInos(m)
	case *command.Reap:
		err = c.reap(m)
	case *command.FreeTail:
		err = c.freeFirstTail(m)
	case *command.TendTrash:
		err = c.trash.tendTrash(m)
	case *command.PruneTree:
		err = c.trash.pruneTree(m)
	case *command.DeleteBlobs:
		err = c.blobs.forget(m)
	case *command.SetReplicas:
		err = c.blobs.setReplicas(m)
	case *command.MakeStripe:
		err = c.blobs.makeStripe(m)
	case *command.DissolveStripe:
		err = c.blobs.dissolveStripe(m)
	case *command.PutNode:
		err = c.nodes.putNode(m)
	case *command.RemoveNode:
		err = c.blobs.removeNode(m)
	case *command.DrainNode:
		err = c.nodes.drainNode(m)
	case *command.VoidVotes:
		err = c.nodes.voidVotes(m)
	case *command.PutToken:
		err = c.credentials.putToken(m)
	case *command.RedeemToken:
		err = c.credentials.redeemToken(m)
	case *command.RevokeToken:
		err = c.deleteExisting(record.TokenKey(m.ID))
	case *command.EnableQuotas:
		err = c.trees.enableAccounting()
	case *command.SetQuota:
		err = c.trees.setQuota(m)
	case *command.ForgetReplicas:
		err = c.blobs.forgetReplicas(m)
	case *command.IndexReplicas:
		err = c.blobs.indexReplicas(m)
	case *command.SetRepair:
		err = c.Put([]byte(record.KeyRepair), &record.Repair{RepairSettings: m.RepairSettings})
	case *command.SetRateLimit:
		err = c.setRateLimit(m.RateLimit)
	case *command.NoteHistory:
		err = c.noteHistory(m)
	case *command.PutDocument:
		err = c.putDocument(m.Document)
	case *command.NoteBackup:
		err = c.noteBackup(m)
	case *command.SetMirror:
		err = c.sessions.setMirror(&m.Mirror)
	case *command.SkipIDs:
		err = c.skipIDs()
	case *command.CreateSnapshot:
		err = c.history.createSnapshot(&record.Snapshot{Name: m.Name, Time: m.Time})
	case *command.MakeSnapshot:
		err = c.history.makeSnapshot(m)
	case *command.ExpireSnapshot:
		err = c.history.expireSnapshot(m)
	case *command.RemoveSnapshot:
		err = c.history.removeSnapshot(m)
	case *command.SetSnapshotHold:
		err = c.history.setHold(m)
	case *command.AnchorSnapshot:
		err = c.history.anchorSnapshot(m)
	case *command.ForgetHistory:
		err = c.history.forgetHistory(m)
	case *command.ScheduleSnapshots:
		err = c.history.scheduleSnapshots(m)
	case *command.PutAccount:
		err = c.credentials.putLogin(m)
	case *command.ResetAccount:
		err = c.credentials.resetLogin(m)
	case *command.RemoveAccount:
		err = c.credentials.removeLogin(m.Name, 0)
	case *command.RemoveAccountAt:
		err = c.credentials.removeLogin(m.Name, m.Now)
	case *command.RevokeCertificate:
		if err = c.sessions.revokeCertificate(m); err == nil {
			err = c.credentials.revokeTokens(m.Name)
		}
	case *command.AddCertificates:
		err = c.credentials.addCertificates(m)
	case *command.SetGateway:
		err = c.credentials.setGateway(m)
	case *command.RestoreCertificate:
		err = c.deleteExisting(record.RevokedKey(m.Name))
	case *command.SetPolicy:
		err = c.trees.setPolicy(m)
	case *command.SetBlobPolicies:
		err = c.blobs.setBlobPolicies(m)
	case *command.MarkAge:
		err = c.markAge(m)
	case *command.IndexUncoded:
		err = c.blobs.indexUncoded(m)
	case *command.AgeBlobs:
		err = c.blobs.ageBlobs(m)
	case *command.SetClasses:
		err = c.nodes.setClasses(m)
	case *command.QuotaScan:
		err = c.trees.quotaScan(m)
	case *command.RaiseLevel:
		err = c.raiseLevel(m)
	default:
		return command.ErrUnknown
	}
	return err
}
