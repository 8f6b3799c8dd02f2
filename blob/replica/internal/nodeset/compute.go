package nodeset

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/blob/stripe"
	"dfs/fs"
)

// Computation reconstructs a range of one blob of a stripe. It is used once.
type Computation struct {
	pool   *Pool
	stripe *catalog.Stripe
	Code   stripe.Code
	at     int    // index of that blob in the stripe
	from   uint32 // the range, in whole chunks
	to     uint32
	// After HedgeDelay a further blob is read, and after Timeout the computation fails.
	HedgeDelay, Timeout time.Duration
	// AsksUnlisted also looks for the other blobs on nodes that are not among their replicas.
	AsksUnlisted bool
	// Read reads from one node, as Pool.Read does.
	Read func(ctx context.Context, node fs.NodeInfo, info *fs.BlobInfo, off, n uint32) (*blob.Range, error)
}

func (p *Pool) NewComputation(s *catalog.Stripe, id fs.BlobID) (*Computation, error) {
	at := slices.IndexFunc(s.Blobs, func(m fs.BlobInfo) bool { return m.ID == id })
	if at < 0 {
		return nil, fmt.Errorf("the stripe of blob %s does not list it: %w", id, fs.ErrCorrupt)
	}
	return &Computation{pool: p, stripe: s, Code: stripe.Code{Data: s.Data, Parity: len(s.Blobs) - s.Data}, at: at,
		HedgeDelay: getHedgeDelayMax / 4, Timeout: p.GetTimeout, Read: p.Read}, nil
}

// Run acquires the semaphore slots, and reconstructs and verifies a range.
func (j *Computation) Run(ctx context.Context, slots chan struct{}, off, n uint32) (*blob.Range, error) {
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	info := &j.stripe.Blobs[j.at]
	j.from, j.to = blob.Cover(info.Length, off, n)
	if j.at >= j.Code.Data {
		j.from, j.to = 0, info.Length // the checksums of parity blobs are not kept
	}
	parts, err := j.collect(ctx)
	if err != nil {
		return nil, err
	}
	data, err := j.Code.Compute(parts, j.at)
	if err != nil {
		return nil, err
	}
	r := &blob.Range{Off: j.from, Data: data}
	if j.at < j.Code.Data {
		r.Sums, err = decodeSums(j.stripe.Sums[j.at])
	} else {
		r.Sums = blob.SumsOf(data)
		j.from, j.to = blob.Cover(info.Length, off, n)
		r.Off, r.Data = j.from, data[j.from:j.to]
	}
	if err == nil {
		_, err = r.Verify(info, off, n)
	}
	return r, err
}

// collect reads the range from enough other blobs of the stripe, concurrently. If some reads fail
// or are slow, it reads further blobs.
func (j *Computation) collect(ctx context.Context) ([][]byte, error) {
	parts, known := make([][]byte, len(j.stripe.Blobs)), 0
	call := hedgedCall[[]byte]{
		hedgeDelay: j.HedgeDelay,
		fatal:      func(error) bool { return false },
		try: func(ctx context.Context, from fs.NodeInfo) ([]byte, error) {
			i, err := strconv.Atoi(string(from.ID))
			if err != nil {
				return nil, err
			}
			return j.read(blob.WithOwnCopy(ctx), &j.stripe.Blobs[i])
		},
	}
	for i := range j.stripe.Blobs {
		// hedgedCall identifies requests by node id. Here the id is the index of the blob.
		request := fs.NodeInfo{ID: fs.NodeID(strconv.Itoa(i))}
		switch b := &j.stripe.Blobs[i]; {
		case i == j.at:
		case b.Length <= j.from:
			parts[i] = make([]byte, j.to-j.from)
			known++
		case j.pool.HasWorkingReplica(b):
			call.queue = append(call.queue, request)
		default:
			call.fallback = append(call.fallback, request)
		}
	}
	call.want = max(0, j.Code.Data-known)
	call.min = call.want
	spare := len(call.queue) + len(call.fallback) - call.want
	ctx, cancel := context.WithTimeout(ctx, j.Timeout)
	defer cancel()
	err := call.run(ctx)
	for _, s := range call.successes {
		i, _ := strconv.Atoi(string(s.node)) // cannot fail: see above
		parts[i] = s.value
	}
	if missing := call.want - len(call.successes); missing > 0 {
		err = errors.Join(err, fs.ErrUnavailable)
		gone := slices.DeleteFunc(slices.Clone(call.failures), func(f failure) bool { return !isGone(f.err) })
		if len(gone) > spare {
			err = fs.ErrCorrupt // waiting would not help
		}
		return nil, fmt.Errorf("%d more of the other blobs are needed (%s): %w", missing, reasons(call.failures), err)
	}
	return parts, nil
}

// read gets the range of another blob of the stripe, padded with zeros.
func (j *Computation) read(ctx context.Context, b *fs.BlobInfo) (part []byte, err error) {
	n := min(j.to, b.Length) - j.from
	err = fmt.Errorf("blob %s has no replica: %w", b.ID, fs.ErrUnavailable) // an unlisted copy may return
	for _, node := range slices.Concat(j.pool.Candidates(b)) {              // also a node that has failed, which may be back
		listed := slices.Contains(b.Replicas, node.ID)
		if !listed && !j.AsksUnlisted {
			continue
		}
		r, failed := j.Read(ctx, node, b, j.from, n)
		if failed == nil {
			part = make([]byte, j.to-j.from)
			copy(part, r.Data[:n])
			return part, nil
		}
		if listed {
			err = failed
		}
	}
	return nil, err
}

// EncodeSums and decodeSums convert the checksums of a blob for the record of its stripe.
func EncodeSums(s blob.Sums) (b []byte) {
	for _, sum := range s {
		b = binary.LittleEndian.AppendUint32(b, sum)
	}
	return b
}

func decodeSums(b []byte) (s blob.Sums, err error) {
	for ; len(b) >= 4; b = b[4:] {
		s = append(s, binary.LittleEndian.Uint32(b))
	}
	if len(b) > 0 {
		err = fmt.Errorf("the checksums in the stripe's record are malformed: %w", fs.ErrCorrupt)
	}
	return s, err
}
