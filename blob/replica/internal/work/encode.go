package work

import (
	"context"
	"fmt"
	"slices"

	"dfs/blob"
	"dfs/blob/replica/internal/nodeset"
	"dfs/blob/replica/internal/task"
	"dfs/blob/stripe"
	"dfs/fs"
)

// ParityID returns the id of the parity blob with a label.
func ParityID(label blob.Tx) fs.BlobID {
	return fs.BlobID{Session: fs.ParitySession, Counter: label.ID.Seq}
}

// encode reads the data blobs of a new stripe, and stages its parity blobs.
func encode(ctx context.Context, env *task.Env, label blob.Tx, shards []blob.Shard) (*blob.TaskResult, error) {
	k := slices.IndexFunc(shards, func(s blob.Shard) bool { return s.Parity != blob.Tx{} })
	code, err := stripe.Parse(fmt.Sprintf("%d+%d", k, len(shards)-k))
	if err != nil {
		return nil, err
	}
	result := &blob.TaskResult{}
	var data [][]byte
	for _, d := range shards[:k] {
		b, err := secure(ctx, env, label, &d.Blob, d.Node)
		if err != nil {
			return nil, err
		}
		result.Sums, data = append(result.Sums, nodeset.EncodeSums(b.Sums)), append(data, b.Data)
	}
	parity, err := code.Encode(data)
	if err != nil {
		return nil, err
	}
	for i, p := range shards[k:] {
		label, node := p.Parity, p.Node
		b := blob.New(ParityID(label), parity[i])
		b.Class = shards[0].Blob.WantedClass // the blobs of a new stripe have one class
		if err := env.StagePaced(ctx, node, label, b); err != nil {
			return nil, err
		}
		result.Parity = append(result.Parity, b.Info([]fs.NodeID{node}))
	}
	return result, nil
}

// secure returns a data blob, and proves that the node that will keep it has it intact: it reads the
// blob from that node, or stages it there.
func secure(ctx context.Context, env *task.Env, label blob.Tx, info *fs.BlobInfo, on fs.NodeID) (b *blob.Blob, err error) {
	if !slices.Contains(info.Replicas, on) {
		if b, err = env.ReadWhole(ctx, "encode.read", info, false, env.Node); err != nil {
			return nil, err
		}
		b.Class = info.WantedClass
		return b, env.StagePaced(ctx, on, label, b)
	}
	node, err := env.Member(on)
	if err != nil {
		return nil, err
	}
	err = env.Step("encode.read", func() error {
		r, err := env.ReadPaced(ctx, node, info, 0, info.Length)
		if err != nil {
			return fmt.Errorf("read blob %s on node %s: %w", info.ID, on, err)
		}
		b = &blob.Blob{ID: info.ID, Data: r.Data, Sums: r.Sums}
		return nil
	})
	return b, err
}
