package raftmeta

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/state"
)

// Raft implements fs.Admin.
func (n *Node) Raft(ctx context.Context) (*fs.RaftStatus, error) {
	rf := n.raft.Load()
	_, leader := rf.LeaderWithID()
	s := &fs.RaftStatus{Cluster: n.ClusterID(), Node: n.cfg.ID, State: strings.ToLower(rf.State().String()), Term: rf.CurrentTerm(),
		Leader: consensus.NodeOf(leader), Quorum: n.quorum(ctx), Commit: rf.CommitIndex(), ContactMillis: millisSince(rf.LastContact())}
	s.Applied, _ = n.progress.now()
	var err error
	if s.First, err = n.store.Log.FirstIndex(); err == nil {
		s.Last, err = n.store.Log.LastIndex()
	}
	if err == nil {
		s.LastTerm, err = strconv.ParseUint(rf.Stats()["last_log_term"], 10, 64)
	}
	if err != nil {
		return nil, fmt.Errorf("raft status: %w", err)
	}
	snapshots, err := n.store.Snapshots.List() // the newest first
	if err != nil {
		return nil, fmt.Errorf("raft status: list the snapshots: %w", err)
	}
	if len(snapshots) > 0 {
		s.Snapshot = snapshots[0].Index
		if s.Snapshot > s.Last { // the leader has sent the snapshot, and the log has no later entries yet
			s.First, s.Last, s.LastTerm = s.Snapshot, s.Snapshot, snapshots[0].Term
		}
	}
	if rf.State() == raft.Leader {
		s.ContactMillis = 0
	}
	for _, server := range n.adapter.Servers() {
		s.Servers = append(s.Servers, n.raftServer(server, s))
	}
	slices.SortFunc(s.Servers, func(a, b fs.RaftServer) int { return strings.Compare(string(a.ID), string(b.ID)) })
	return s, nil
}

// LeaderChanges returns how often this node has learned of a new leader since it was opened. It may
// be this node itself.
func (n *Node) LeaderChanges() uint64 { return n.leaderChanges.Load() }

// raftServer returns what this node knows about a server. own is the status of this node.
func (n *Node) raftServer(server raft.Server, own *fs.RaftStatus) fs.RaftServer {
	m := fs.RaftServer{ID: consensus.NodeOf(server.ID), Addr: string(server.Address), Voter: server.Suffrage == raft.Voter, ContactMillis: -1}
	if server.ID == n.server {
		m.Last, m.Applied, m.ContactMillis = own.Last, own.Applied, own.ContactMillis
		return m
	}
	m.Applied = n.cfg.Details(m.ID).Applied
	if r, _ := n.leader.get(); r != nil {
		if sent, last, ok := n.adapter.LastContact(r.term, server.ID); ok {
			m.Last, m.ContactMillis = last.LastLog, millisSince(sent)
		}
	}
	return m
}

// millisSince returns the time since t in milliseconds; -1 if t is zero.
func millisSince(t time.Time) int64 {
	if t.IsZero() {
		return -1
	}
	return time.Since(t).Milliseconds()
}

// Explain implements fs.Admin.
func (n *Node) Explain(ctx context.Context, name string) (*fs.Explanation, error) {
	if len(name) > fs.PathMax || strings.ContainsRune(name, 0) {
		return nil, fmt.Errorf("explain a path of %d bytes: %w", len(name), fs.ErrInvalid)
	}
	if err := n.needMetadata(); err != nil {
		return nil, err
	}
	e := &fs.Explanation{Path: path.Clean("/" + name), Node: n.cfg.ID, Quorum: n.quorum(ctx)}
	err := n.local(func(s *snapshot) error {
		e.Index = s.index
		tree, err := s.resolveAnywhere(e)
		if err == nil {
			err = explainData(tree, e)
		}
		if err == nil {
			err = state.NewView(cancelableReader{s.reader, ctx}).CountSnapshotBytes(e.Blobs)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("explain %s: %w", e.Path, err)
	}
	e.Nodes = n.holders(e.Blobs)
	return e, nil
}

// resolve finds the inode at e.Path in the present tree.
func (s *snapshot) resolve(e *fs.Explanation) (err error) {
	e.Attr, err = lookupPath(s.View, fs.RootIno, e.Path)
	return err
}

// resolveAnywhere is resolve for a path that may lead into a snapshot. It returns the tree that has
// the inode.
func (s *snapshot) resolveAnywhere(e *fs.Explanation) (state.View, error) {
	err := s.resolve(e)
	dir, rest, found := strings.Cut(e.Path, "/"+fs.SnapshotDir+"/")
	if !found || !errors.Is(err, fs.ErrNotExist) {
		return s.View, err
	}
	name, rest, _ := strings.Cut(rest, "/")
	top, err := lookupPath(s.View, fs.RootIno, dir)
	if err != nil {
		return s.View, err
	}
	then, err := s.InSnapshot(name)
	if err == nil {
		e.Attr, err = lookupPath(then, top.Ino, rest)
	}
	return then, err
}

// lookupPath follows a path from a directory. The inode numbers of the result are those within v.
func lookupPath(v state.View, dir fs.Ino, path string) (fs.Attr, error) {
	a, err := v.Getattr(dir)
	for name := range strings.SplitSeq(path, "/") {
		if _, dir = a.Ino.Snapshot(); err == nil && name != "" {
			a, err = v.Lookup(dir, name)
		}
	}
	_, a.Ino = a.Ino.Snapshot()
	_, a.Parent = a.Parent.Snapshot()
	return a, err
}

// explainData adds the target of a symlink, or the extents and blobs of a file.
func explainData(v state.View, e *fs.Explanation) (err error) {
	switch e.Attr.Type {
	case fs.TypeSymlink:
		e.Target, err = v.Readlink(e.Attr.Ino)
		return err
	case fs.TypeRegular:
	default:
		return nil
	}
	layout, err := v.Layout(e.Attr.Ino, 0, e.Attr.Size)
	if err != nil {
		return err
	}
	e.Extents, e.More = layout.Extents, layout.More
	for i := range e.Extents {
		e.Extents[i].Data = nil
	}
	for i := range layout.Blobs {
		r, ok, err := v.BlobRecord(layout.Blobs[i].ID)
		if err != nil {
			return err
		}
		if !ok { // impossible, because the layout is from the same snapshot
			return fmt.Errorf("blob %v is mapped but absent: %w", layout.Blobs[i].ID, fs.ErrCorrupt)
		}
		e.Blobs = append(e.Blobs, originOf(&r))
	}
	return nil
}

// holders returns the nodes that store the given blobs, sorted by id. Of a node that was removed,
// only the id is known.
func (n *Node) holders(blobs []fs.BlobOrigin) []fs.NodeInfo {
	known := map[fs.NodeID]fs.NodeInfo{}
	for _, info := range n.nodes() {
		known[info.ID] = info
	}
	var list []fs.NodeInfo
	seen := map[fs.NodeID]bool{}
	for i := range blobs {
		for _, id := range blobs[i].Replicas {
			if seen[id] {
				continue
			}
			seen[id] = true
			info := known[id]
			info.ID = id
			list = append(list, info)
		}
	}
	slices.SortFunc(list, func(a, b fs.NodeInfo) int { return strings.Compare(string(a.ID), string(b.ID)) })
	return list
}
