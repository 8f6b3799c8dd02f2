package knownnodes

import (
	"context"
	"encoding/json"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"dfs/cluster/pki"
	"dfs/fs"
	"dfs/fs/durable"
	"dfs/fs/retry"
	"dfs/fs/textfile"
)

// RevokedFile has what this machine has learnt of revoked nodes: a JSON list of records, the newest first.
const RevokedFile = "revoked"

const (
	recordsMax  = 16
	addrsMax    = 1024 // in one record; the newest stay
	lockWaitMax = 10 * time.Second
)

// record has what a client needs to judge the nodes of one cluster. It stays right when nodes are added,
// because older nodes vouch for them. So only a change of the revoked names outdates it.
type record struct {
	Cluster   string
	Authority fs.CertificateID
	Addrs     []string // under which the cluster's nodes were ever known here
	Revoked   []string
	Nodes     []fs.CertificateID
}

// findRecord returns the record of the cluster at addrs, or a zero one. It goes by the addresses, because
// a former node can claim any cluster's id. Half of them must match, because the machine of a former node
// may have joined another cluster.
func findRecord(dir string, roots pki.Roots, addrs []string) (best record) {
	most := 0
	for _, r := range loadRecords(dir) {
		if n := countIn(r.Addrs, addrs); n > most && 2*n >= len(addrs) && slices.Contains(roots, r.Authority) {
			best, most = r, n
		}
	}
	return best
}

// loadRecords returns nil if the file is missing or damaged. The next saveRecord mends that.
func loadRecords(dir string) (all []record) {
	if dir == "" {
		return nil
	}
	text, err := textfile.Read(filepath.Join(dir, RevokedFile))
	if err != nil || json.Unmarshal(text, &all) != nil {
		return nil
	}
	return all
}

// saveRecord replaces the record of a cluster, unless it is up to date.
func saveRecord(ctx context.Context, dir string, r record) error {
	if dir == "" || withRecord(loadRecords(dir), r) == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, lockWaitMax)
	defer cancel()
	wait := retry.Backoff{Min: 10 * time.Millisecond, Max: time.Second}
	lock, err := durable.Lock(dir) // all mounts of the machine learn at about the same time
	for errors.Is(err, fs.ErrBusy) && wait.Sleep(ctx) == nil {
		lock, err = durable.Lock(dir)
	}
	if err != nil {
		return err
	}
	defer durable.Unlock(lock) // nothing was written to it
	all := withRecord(loadRecords(dir), r)
	if all == nil {
		return nil
	}
	text, err := json.Marshal(all)
	if err != nil {
		return err
	}
	return durable.WriteFile(filepath.Join(dir, RevokedFile), text, 0o644)
}

// withRecord returns the records with r in the place of its cluster's, or nil if they need no change.
func withRecord(all []record, r record) []record {
	if len(all) == 0 && r.Revoked == nil {
		return nil
	}
	if i := slices.IndexFunc(all, func(old record) bool { return old.Cluster == r.Cluster }); i >= 0 {
		old := all[i]
		r.Addrs = union(old.Addrs, r.Addrs)
		if r.Authority == old.Authority && len(r.Addrs) == len(old.Addrs) && slices.Equal(r.Revoked, old.Revoked) &&
			slices.Equal(r.Nodes, old.Nodes) {
			return nil
		}
		all = slices.Delete(all, i, i+1)
	}
	r.Addrs = r.Addrs[max(0, len(r.Addrs)-addrsMax):]
	return append([]record{r}, all[:min(len(all), recordsMax-1)]...)
}
