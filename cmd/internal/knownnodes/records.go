package knownnodes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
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
func findRecord(all []record, roots pki.Roots, addrs []string) (best record) {
	most := 0
	for _, r := range all {
		if n := countIn(r.Addrs, addrs); n > most && 2*n >= len(addrs) && slices.Contains(roots, r.Authority) {
			best, most = r, n
		}
	}
	return best
}

// loadRecords fails if the file is damaged, because a client would otherwise accept a removed node.
func loadRecords(dir string) (all []record, err error) {
	if dir == "" {
		return nil, nil
	}
	path := filepath.Join(dir, RevokedFile)
	text, err := textfile.Read(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	if err != nil {
		return nil, fmt.Errorf(`cannot tell which nodes were removed; delete %s, and run "dfs ca refresh" `+
			"with the address of a member: %w", path, err)
	}
	return all, nil
}

// saveRecord replaces the record of a cluster, unless it is up to date. It replaces a damaged file.
func saveRecord(ctx context.Context, dir string, r record) error {
	saved, _ := loadRecords(dir)
	if dir == "" || withRecord(saved, r) == nil {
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
	saved, _ = loadRecords(dir)
	all := withRecord(saved, r)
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
