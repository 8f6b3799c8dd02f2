package metarpc

import (
	"fmt"

	"dfs/fs"
	"dfs/raftmeta/command"
)

// decodeTx validates a transaction before it goes to the log. It must be decodable, because an
// undecodable log entry stops every node. It must be a transaction, because mounts may not send
// other commands. Its flags must be known, because nodes of different versions could interpret an
// unknown flag differently. The state machine checks everything else, because it stores the result.
func decodeTx(data []byte) (*fs.Tx, error) {
	if len(data) > fs.TxBytesMax {
		return nil, tooLong(len(data))
	}
	cmd, err := command.Decode(data)
	if err != nil {
		return nil, invalid("undecodable transaction: %v", err)
	}
	tx, ok := cmd.(*command.Tx)
	if !ok {
		return nil, invalid("%T is not a transaction", cmd)
	}
	if err := checkTx(&tx.Tx); err != nil {
		return nil, err
	}
	return &tx.Tx, nil
}

func tooLong(n int) error {
	return fmt.Errorf("transaction of %d bytes, at most %d: %w", n, fs.TxBytesMax, fs.ErrTooLarge)
}

func checkTx(tx *fs.Tx) error {
	if tx.ID.Session == 0 || tx.ID.Seq == 0 || tx.Epoch == 0 {
		return invalid("transaction %s of epoch %d", tx.ID, tx.Epoch)
	}
	if len(tx.Ops) > fs.TxOpsMax || len(tx.Blobs) > fs.TxOpsMax {
		return fmt.Errorf("transaction %s: %d operations and %d blobs, at most %d each: %w",
			tx.ID, len(tx.Ops), len(tx.Blobs), fs.TxOpsMax, fs.ErrTooLarge)
	}
	for i, op := range tx.Ops {
		if !knownFlags(op) {
			return invalid("transaction %s: operation %d (%T) has an unknown type or flag", tx.ID, i, op)
		}
	}
	return nil
}

func knownFlags(op fs.Op) bool {
	const (
		renameAll = fs.RenameNoReplace | fs.RenameExchange
		setAll    = fs.SetMode | fs.SetUID | fs.SetGID | fs.SetSize | fs.SetAtime | fs.SetMtime | fs.SetTail
		xattrAll  = fs.XattrCreate | fs.XattrReplace | fs.XattrSetFlags
	)
	// partial: the other operations have no flags, or the state machine checks them
	switch o := op.(type) {
	case *fs.Create:
		return o.Type.Valid()
	case *fs.Rename:
		return o.Flags&^renameAll == 0
	case *fs.Setattr:
		return o.Set&^setAll == 0
	case *fs.Allocate:
		return o.Mode <= fs.AllocateZero
	case *fs.Setxattr:
		return o.Flags&^xattrAll == 0
	}
	return true
}

func checkActors(tx *fs.Tx) error {
	for i, r := range tx.Actors {
		if r.From > len(tx.Ops) || i > 0 && r.From <= tx.Actors[i-1].From || len(r.Account) > fs.ActorNameMax {
			return invalid("the actor of operation %d", r.From)
		}
	}
	return nil
}
