package state

import (
	"cmp"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// CodedDeadShareMin is DeadShareMin for a blob in a stripe.
const CodedDeadShareMin = record.CodedDeadShareMin

// WithoutRecoding leaves out the bytes that share their stripes with data in use. These are freed only if
// the nodes can take new stripes for that data.
func (u Unused) WithoutRecoding() Unused {
	r := u.recoded
	return Unused{Garbage: subtract(u.Garbage, r.garbage), Deleted: subtract(u.Deleted, r.deleted),
		History: subtract(u.History, r.history), Dead: subtract(u.Dead, r.dead)}
}

// rootReplicas returns how many copies a file in the root directory gets; at least 1.
func (v View) rootReplicas() (uint64, error) {
	config, n, err := v.configAndCounters()
	if err != nil || n.Storing < 2 {
		return 1, err
	}
	policy, err := v.FilePolicy(fs.RootIno)
	return max(min(uint64(cmp.Or(policy.Replicas, config.Replicas)), n.Storing), 1), err
}

// endingFactor returns how many bytes a stripe has for each byte of its data, or 0 if the stripe stays
// when the extents of a sample have gone.
func (v View) endingFactor(sample *extentSample, id fs.BlobID) (float64, error) {
	if factor, ok := sample.ending[id]; ok {
		return factor, nil
	}
	s, _, err := v.Stripe(id)
	factor := float64(len(s.Blobs)) / float64(max(s.Data, 1))
	for i := 0; i < s.Data && factor > 0 && err == nil; i++ {
		var b BlobRecord
		if b, _, err = v.BlobRecord(s.Blobs[i]); b.LiveBytes > sample.mapped[b.ID] {
			factor = 0
		}
	}
	sample.ending[id] = factor
	return factor, err
}
