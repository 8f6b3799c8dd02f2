package blobrpc

import (
	"dfs/blob"
	"dfs/blob/blobpb"
	"dfs/fs"
)

func each[A, B any](list []A, f func(A) B) (out []B) {
	for _, a := range list {
		out = append(out, f(a))
	}
	return out
}

func taskToPB(t *blob.Task) *blobpb.Task {
	return &blobpb.Task{Term: t.Term, Label: TxToPB(t.Label),
		Moves: each(t.Moves, func(m blob.Move) *blobpb.Move {
			return &blobpb.Move{Blob: InfoToPB(m.Blob), InStripe: m.InStripe, Source: string(m.Source), Target: string(m.Target),
				Remove: nodesToPB(m.Remove), Wanted: uint32(m.Wanted)}
		}),
		Encoding: each(t.Encoding, func(s blob.Shard) *blobpb.Shard {
			return &blobpb.Shard{Node: string(s.Node), Blob: InfoToPB(s.Blob), Parity: TxToPB(s.Parity)}
		}),
		Repack: each(t.Repack, func(p blob.FilePart) *blobpb.FilePart {
			return &blobpb.FilePart{Ino: uint64(p.Ino), Off: p.Off, Len: p.Len, Inline: p.Data, Blob: InfoToPB(p.Stored),
				BlobOff: p.BlobOff, Stripe: IDToPB(p.Stripe)}
		})}
}

func taskFromPB(t *blobpb.Task) *blob.Task {
	return &blob.Task{Term: t.Term, Label: TxFromPB(t.Label),
		Moves: each(t.Moves, func(m *blobpb.Move) blob.Move {
			return blob.Move{Blob: InfoFromPB(m.Blob), InStripe: m.InStripe, Source: fs.NodeID(m.Source),
				Target: fs.NodeID(m.Target), Remove: nodesFromPB(m.Remove), Wanted: int(m.Wanted)}
		}),
		Encoding: each(t.Encoding, func(s *blobpb.Shard) blob.Shard {
			return blob.Shard{Node: fs.NodeID(s.Node), Blob: InfoFromPB(s.Blob), Parity: TxFromPB(s.Parity)}
		}),
		Repack: each(t.Repack, func(p *blobpb.FilePart) blob.FilePart {
			return blob.FilePart{Ino: fs.Ino(p.Ino), Stored: InfoFromPB(p.Blob), Stripe: IDFromPB(p.Stripe),
				Extent: fs.Extent{Off: p.Off, Len: p.Len, Blob: IDFromPB(p.Blob.GetId()), BlobOff: p.BlobOff, Data: p.Inline}}
		})}
}

func resultToPB(r *blob.TaskResult) *blobpb.TaskResult {
	return &blobpb.TaskResult{Sums: r.Sums, Parity: each(r.Parity, InfoToPB), Repacked: r.Repacked, RepackError: r.RepackError,
		Moves: each(r.Moves, func(m blob.MoveResult) *blobpb.MoveResult {
			return &blobpb.MoveResult{ReadError: m.ReadError, StageError: m.StageError, Staged: m.Staged, Confirmed: m.Confirmed}
		})}
}

func resultFromPB(r *blobpb.TaskResult) *blob.TaskResult {
	return &blob.TaskResult{Sums: r.Sums, Parity: each(r.Parity, InfoFromPB), Repacked: r.Repacked, RepackError: r.RepackError,
		Moves: each(r.Moves, func(m *blobpb.MoveResult) blob.MoveResult {
			return blob.MoveResult{ReadError: m.ReadError, StageError: m.StageError, Staged: m.Staged, Confirmed: m.Confirmed}
		})}
}
