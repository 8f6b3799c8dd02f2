package raftmeta

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"dfs/fs"
	"dfs/fs/durable"
	"dfs/raftmeta/storage"
)

// clusterID is the id of the cluster that a node belongs to. It has its own file, so that it is
// known before the state is open, and after the state was lost.
type clusterID struct {
	path string
	mu   sync.Mutex
	id   string
}

func openClusterID(dir string) (*clusterID, error) {
	i := &clusterID{path: filepath.Join(dir, "cluster")}
	b, err := os.ReadFile(i.path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	i.id = strings.TrimSpace(string(b))
	return i, nil
}

func (i *clusterID) get() string {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.id
}

// correct replaces the id by that in the node's own state, if there is one. The state has a checksum,
// and the file has none.
func (i *clusterID) correct(own string) error {
	i.mu.Lock()
	if own != "" && own != i.id {
		i.id = ""
	}
	i.mu.Unlock()
	return i.learn(own)
}

// learn stores the id permanently. If another one is stored, the error is fs.ErrWrongCluster.
func (i *clusterID) learn(id string) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	switch {
	case id == "" || id == i.id:
		return nil
	case i.id != "":
		return fmt.Errorf("this node belongs to cluster %s, not %s: %w", i.id, id, fs.ErrWrongCluster)
	}
	if err := durable.WriteFile(i.path, []byte(id+"\n"), 0o600); err != nil {
		return fmt.Errorf("store the cluster's id: %w", err)
	}
	i.id = id
	return nil
}

// learnClusterID stores the id of the cluster, if the state contains it.
func (n *Node) learnClusterID() {
	if err := n.withClusterID(n.cluster.learn); err != nil {
		n.fail(err)
	}
}

// withClusterID calls fn with the id of the cluster in the state, if the state contains it.
func (n *Node) withClusterID(fn func(id string) error) error {
	return n.local(func(s *storage.ReadView) error {
		config, ok, err := s.Config()
		if err != nil || !ok {
			return err
		}
		return fn(config.Cluster)
	})
}
