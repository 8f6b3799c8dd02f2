package blobrpc

import (
	"fmt"

	"dfs/blob"
	"dfs/blob/blobpb"
	"dfs/fs"
)

// IDToPB converts the id of a blob into the form that is sent to other nodes.
func IDToPB(id fs.BlobID) *blobpb.BlobID {
	return &blobpb.BlobID{Session: uint64(id.Session), Counter: id.Counter}
}

// IDFromPB is the reverse of IDToPB.
func IDFromPB(id *blobpb.BlobID) fs.BlobID {
	return fs.BlobID{Session: fs.SessionID(id.GetSession()), Counter: id.GetCounter()}
}

func idsToPB(ids []fs.BlobID) []*blobpb.BlobID {
	out := make([]*blobpb.BlobID, len(ids))
	for i, id := range ids {
		out[i] = IDToPB(id)
	}
	return out
}

func idsFromPB(ids []*blobpb.BlobID) ([]fs.BlobID, error) {
	if len(ids) > IDsMax {
		return nil, fmt.Errorf("%d ids, at most %d are allowed: %w", len(ids), IDsMax, fs.ErrTooLarge)
	}
	out := make([]fs.BlobID, len(ids))
	for i, id := range ids {
		if out[i] = IDFromPB(id); out[i].IsZero() {
			return nil, fmt.Errorf("blob id %d of %d is zero: %w", i+1, len(ids), fs.ErrInvalid)
		}
	}
	return out, nil
}

// TxToPB converts a transaction.
func TxToPB(tx blob.Tx) *blobpb.Tx {
	return &blobpb.Tx{Session: uint64(tx.ID.Session), Seq: tx.ID.Seq, Epoch: uint64(tx.Epoch)}
}

// TxFromPB is the reverse of TxToPB.
func TxFromPB(tx *blobpb.Tx) blob.Tx {
	return blob.Tx{
		ID:    fs.TxID{Session: fs.SessionID(tx.GetSession()), Seq: tx.GetSeq()},
		Epoch: fs.Epoch(tx.GetEpoch()),
	}
}

// FileRefToPB converts a reference to a file.
func FileRefToPB(c blob.FileRef) *blobpb.Claim {
	return &blobpb.Claim{Session: uint64(c.Session), Epoch: uint64(c.Epoch), Ino: uint64(c.Ino), Off: c.Off, Index: c.Index}
}

// FileRefFromPB returns nil if c is nil.
func FileRefFromPB(c *blobpb.Claim) *blob.FileRef {
	if c == nil {
		return nil
	}
	return &blob.FileRef{Session: fs.SessionID(c.Session), Epoch: fs.Epoch(c.Epoch), Ino: fs.Ino(c.Ino),
		Off: c.Off, Index: c.Index}
}

func stagedFromPB(list []*blobpb.Staged) ([]blob.Staged, error) {
	if len(list) > IDsMax {
		return nil, fmt.Errorf("%d ids, at most %d are allowed: %w", len(list), IDsMax, fs.ErrTooLarge)
	}
	out := make([]blob.Staged, len(list))
	for i, s := range list {
		out[i] = blob.Staged{ID: IDFromPB(s.GetId()), Tx: TxFromPB(s.GetTx()).ID}
		if out[i].ID.IsZero() || s.GetTx() == nil {
			return nil, fmt.Errorf("entry %d of %d has no blob id or no transaction: %w", i+1, len(list), fs.ErrInvalid)
		}
	}
	return out, nil
}

// EntryToPB converts an entry of a store.
func EntryToPB(e blob.Entry) *blobpb.Entry {
	p := &blobpb.Entry{Id: IDToPB(e.ID), Length: e.Length, Sum: e.Sum, Staged: e.Staged, Damaged: e.Damaged}
	if e.Tx != (blob.Tx{}) {
		p.Tx = TxToPB(e.Tx)
	}
	return p
}

// EntryFromPB is the reverse of EntryToPB.
func EntryFromPB(p *blobpb.Entry) blob.Entry {
	return blob.Entry{ID: IDFromPB(p.GetId()), Length: p.GetLength(), Sum: p.GetSum(), Staged: p.GetStaged(),
		Tx: TxFromPB(p.GetTx()), Damaged: p.GetDamaged()}
}

func nodesToPB(ids []fs.NodeID) []string {
	return each(ids, func(id fs.NodeID) string { return string(id) })
}

func nodesFromPB(ids []string) []fs.NodeID {
	return each(ids, func(id string) fs.NodeID { return fs.NodeID(id) })
}

// InfoToPB converts the description of a blob.
func InfoToPB(b fs.BlobInfo) *blobpb.BlobInfo {
	return &blobpb.BlobInfo{Id: IDToPB(b.ID), Length: b.Length, Sum: b.Sum, Replicas: nodesToPB(b.Replicas),
		WantedClass: b.WantedClass}
}

// InfoFromPB is the reverse of InfoToPB.
func InfoFromPB(p *blobpb.BlobInfo) fs.BlobInfo {
	return fs.BlobInfo{ID: IDFromPB(p.GetId()), Length: p.GetLength(), Sum: p.GetSum(), Replicas: nodesFromPB(p.GetReplicas()),
		WantedClass: p.GetWantedClass()}
}
