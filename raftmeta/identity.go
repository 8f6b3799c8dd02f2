package raftmeta

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"dfs/fs"
	"dfs/fs/durable"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/internal/membership"
	"dfs/raftmeta/storage"
)

// keyDirectory is the identity's key in the stable store.
const keyDirectory = "Directory"

// identify reads the identity of the metadata directory; see consensus/serverid.go. A directory without
// a log gets a new identity, which is on disk before this node tells it to another one.
func (n *Node) identify(hasState bool) error {
	directory, err := n.store.Log.Get([]byte(keyDirectory))
	if err != nil {
		return fmt.Errorf("read the identity of the metadata directory: %w", err)
	}
	if len(directory) == 0 && !hasState {
		random, err := newIdentity()
		if err != nil {
			return err
		}
		directory = []byte(random)
		if err := n.store.Log.Set([]byte(keyDirectory), directory); err != nil {
			return fmt.Errorf("store the identity of the metadata directory: %w", err)
		}
		if err := n.cfg.Faults.At("identity.drawn"); err != nil {
			return err
		}
	}
	n.directory = string(directory)
	n.server = consensus.ServerOf(fs.NodeInfo{ID: n.cfg.ID, Directory: n.directory})
	return nil
}

func newIdentity() (string, error) {
	var random [8]byte
	if _, err := rand.Read(random[:]); err != nil {
		return "", fmt.Errorf("choose an identity for the metadata directory: %w", err)
	}
	return hex.EncodeToString(random[:]), nil
}

// Directory returns the identity of the metadata directory. It is empty for directories from before
// dfs had identities.
func (n *Node) Directory() string { return n.directory }

// Joined stores what the leader has replied to Join, which a node without metadata cannot learn from
// its own state.
func (n *Node) Joined(j fs.Joined) error {
	if err := n.cluster.learn(j.Cluster); err != nil || j.Metadata {
		return err
	}
	if followed, err := n.followed(); err != nil || followed == membership.TermAfter(j.Recovered) {
		return err
	}
	return durable.WriteFile(filepath.Join(n.cfg.Dir, storage.RecoveredFile),
		[]byte(strconv.FormatUint(j.Recovered, 10)+"\n"), 0o600)
}

// Term returns the Raft term of this node's metadata. Without metadata, it returns the term that
// followed the last recovery of the cluster of which the node knows, and 0 if it has not been a member
// yet.
func (n *Node) Term() (uint64, error) {
	has, err := n.HasState()
	if err != nil {
		return 0, err
	}
	if has {
		return n.raft.Load().CurrentTerm(), nil
	}
	return n.followed()
}

// followed reads what Joined has stored, as a term; 0: nothing.
func (n *Node) followed() (term uint64, err error) {
	text, err := os.ReadFile(filepath.Join(n.cfg.Dir, storage.RecoveredFile))
	if errors.Is(err, os.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	recovered, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 32)
	if err != nil { // the file is damaged: the cluster may have been recovered since
		recovered = 0
	}
	return membership.TermAfter(recovered), nil
}
