package state

import (
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/raftmeta/command"
)

// Reply is the result of a command.
type Reply struct {
	// Err is the reason why the command was refused. For a Tx or an Abort it means that there is no
	// result to return: ErrFenced (the session has ended), ErrStale (the transaction was decided,
	// but its result has been deleted), ErrReadOnly, or ErrUnavailable (the cluster is not
	// initialized yet).
	Err fs.Code
	// Tx is the result of a Tx or an Abort. It has an Err of its own.
	Tx      *fs.TxResult
	Session fs.Session  // of OpenSession
	Inos    fs.InoRange // of AllocInos
}

// Apply executes one decoded command, the entry at a Raft index. A refused command leaves kv
// unchanged, with one exception: a refused Tx still stores its result, and deletes the older
// results that its Done releases.
//
// An error means that the store is broken or that the command is unknown. The node must then stop,
// and kv must be discarded. Apply keeps no reference to cmd.
func Apply(kv KV, index uint64, cmd command.Command) (Reply, error) {
	reply, err := apply(kv, index, cmd)
	if refused, ok := errors.AsType[refusal](err); ok {
		return Reply{Err: refused.sentinel.Code}, nil
	}
	if err != nil {
		return Reply{}, fmt.Errorf("apply %T at index %d: %w", cmd, index, err)
	}
	return reply, nil
}

func apply(kv KV, index uint64, cmd command.Command) (Reply, error) {
	c, err := newChange(kv, index)
	if err != nil {
		return Reply{}, err
	}
	if first, ok := cmd.(*command.Init); ok {
		return Reply{}, c.commit(kv, c.initCluster(first))
	}
	if !c.initialized {
		return Reply{}, refuse(fs.ErrUnavailable)
	}
	// partial: applyOther has the other commands
	switch m := cmd.(type) {
	case *command.Tx:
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
		reply.Session, err = c.openSession(m)
	case *command.EndSession:
		err = c.endSession(m)
	case *command.AllocInos:
		reply.Inos, err = c.allocInos(m)
	case *command.Reap:
		err = c.reap(m)
	case *command.DeleteBlobs:
		err = c.forget(m)
	case *command.SetReplicas:
		err = c.setReplicas(m)
	case *command.MakeStripe:
		err = c.makeStripe(m)
	case *command.DissolveStripe:
		err = c.dissolveStripe(m)
	case *command.PutNode:
		err = c.putNode(m)
	case *command.RemoveNode:
		err = c.removeNode(m)
	case *command.DrainNode:
		err = c.drainNode(m)
	case *command.PutToken:
		err = c.putToken(m)
	case *command.RedeemToken:
		err = c.redeemToken(m)
	case *command.RevokeToken:
		err = c.revokeToken(m)
	case *command.EnableQuotas:
		err = c.enableAccounting()
	case *command.SetQuota:
		err = c.setQuota(m)
	case *command.ForgetReplicas:
		err = c.forgetReplicas(m)
	case *command.SkipIDs:
		err = c.skipIDs()
	case *command.CreateSnapshot:
		err = c.createSnapshot(&snapshotRecord{name: m.Name, time: m.Time})
	case *command.MakeSnapshot:
		err = c.makeSnapshot(m)
	case *command.ExpireSnapshot:
		err = c.expireSnapshot(m)
	case *command.RemoveSnapshot:
		err = c.removeSnapshot(m)
	case *command.ForgetHistory:
		err = c.forgetHistory(m)
	case *command.ScheduleSnapshots:
		err = c.scheduleSnapshots(m)
	case *command.PutAccount:
		err = c.putLogin(m)
	case *command.ResetAccount:
		err = c.resetLogin(m)
	case *command.RemoveAccount:
		err = c.removeLogin(m.Name, 0)
	case *command.RemoveAccountAt:
		err = c.removeLogin(m.Name, m.Now)
	case *command.RevokeCertificate:
		err = c.revokeCertificate(m)
	case *command.RestoreCertificate:
		err = c.restoreCertificate(m)
	case *command.SetPolicy:
		err = c.setPolicy(m)
	case *command.SetBlobPolicies:
		err = c.setBlobPolicies(m)
	case *command.QuotaScan:
		err = c.quotaScan(m)
	case *command.RaiseLevel:
		err = c.raiseLevel(m)
	default:
		err = command.ErrUnknown
	}
	return err
}

// refusal is the error of a command that breaks a rule. It has its own type so that Apply never
// mistakes an error of the store for a refusal, even if that error wraps an fs sentinel.
type refusal struct{ sentinel *fs.Error }

func (r refusal) Error() string { return r.sentinel.Error() }

func (r refusal) Unwrap() error { return r.sentinel }

func refuse(sentinel *fs.Error) error { return refusal{sentinel} }

// Answer is the former name of Reply.
//
// Deprecated: Use Reply.
type Answer = Reply
