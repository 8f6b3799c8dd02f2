package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"dfs/cluster/pki"
	"dfs/cmd/dfs/internal/admin"
	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/metarpc"
)

// planNode checks the machine for a node, and adds the steps that configure it. join is "" for all nodes.
func (m *machine) planNode(ctx context.Context, join string) error {
	wanted, err := m.nodeSettings()
	if err != nil {
		return err
	}
	if m.settings["tls-dir"] == tlsDir && m.settings["join"] != "" && m.hasNodeData() {
		return m.settings.checkHas(wanted, true)
	}
	if m.hasNodeData() {
		return fmt.Errorf("a node that was set up by hand has run here, and is left alone; see %s", nodeFile)
	}
	if known := m.settings["join"]; known != "" && !slices.ContainsFunc(m.nodes, func(addr string) bool {
		return strings.Contains(known, hostOf(addr))
	}) {
		return fmt.Errorf("%s has join: %s, which names none of the given nodes; remove that line", nodeFile, known)
	}
	if err := m.settings.checkHas(wanted, false); err != nil {
		return err
	}
	for _, key := range []string{"bootstrap-expect", "insecure"} {
		if m.settings[key] != "" {
			return fmt.Errorf("%s sets %s, so it is for a node that is set up by hand; remove that line", nodeFile, key)
		}
	}
	if err := m.checkDisks(); err != nil {
		return err
	}
	if !m.services.isNodeActive(ctx) { // it may wait for its cluster
		if err := m.checkPorts(ctx); err != nil {
			return err
		}
	}
	dirs := append([]string{m.dir}, m.stores...)
	m.add("store the data of node "+m.name+" in "+strings.Join(dirs, ", "), func(ctx context.Context) error {
		for _, dir := range dirs {
			if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, os.ErrExist) {
				return err
			}
		}
		return errors.Join(m.services.giveToNode(dirs...), m.services.allowWrites(ctx, dirs))
	})
	m.add("add the node's options to "+nodeFile, func(context.Context) error {
		var hosts []string
		for _, addr := range m.nodes {
			hosts = append(hosts, hostOf(addr))
		}
		wanted["join"] = cmp.Or(join, strings.Join(hosts, ","))
		return addSettings(nodeFile, wanted)
	})
	return nil
}

// nodeSettings returns the options that the flags ask for, and completes the flags from the file.
func (m *machine) nodeSettings() (settings, error) {
	wanted := settings{"name": m.name, "tls-dir": tlsDir, "listen": m.address, "zone": m.zone}
	if m.witness {
		wanted["witness"] = "true"
	}
	for i, dir := range m.stores {
		if !filepath.IsAbs(dir) {
			return nil, admin.UsageError("--store %s: want an absolute path", dir)
		}
		m.stores[i] = filepath.Clean(dir)
	}
	if m.dir != "" {
		if !filepath.IsAbs(m.dir) {
			return nil, admin.UsageError("--dir %s: want an absolute path", m.dir)
		}
		m.dir = filepath.Clean(m.dir)
	}
	if m.dir != cmp.Or(m.settings["dir"], dataDir) {
		wanted["dir"] = m.dir
	}
	wanted["store"] = strings.Join(m.stores, ",")
	m.dir = cmp.Or(m.dir, m.settings["dir"], dataDir)
	if len(m.stores) == 0 && m.settings["store"] != "" {
		m.stores = strings.Split(m.settings["store"], ",")
	}
	if slices.Contains(m.stores, m.dir) {
		return nil, admin.UsageError("%s cannot be both --dir and --store; without --store, file data goes to --dir", m.dir)
	}
	return wanted, checkNodeOptions(wanted)
}

func (m *machine) planStart() {
	if !m.services.hasSystemd {
		m.services.leave(m.services.asNode("dfsnode --config " + nodeFile))
		return
	}
	m.add("enable and start "+nodeService, func(ctx context.Context) error {
		if err := m.startNode(ctx); err != nil {
			return err
		}
		m.closing = slices.Insert(m.closing, 0, "Node "+m.name+` is running. "dfs status" shows the cluster.`)
		return nil
	})
}

func (m *machine) startNode(ctx context.Context) error {
	err := systemctl(ctx, "enable", "--now", nodeService)
	if err == nil {
		err = m.awaitMember(ctx)
	}
	if err != nil {
		return fmt.Errorf("%w\n\"journalctl -u dfsnode\" has the node's log", err)
	}
	return nil
}

// memberWaitMax is how long a node may take to be admitted. It need not have all metadata by then.
const memberWaitMax = 2 * time.Minute

// awaitMember waits until the cluster has a quorum, and this node is its living member.
func (m *machine) awaitMember(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, memberWaitMax, errors.New("check that the nodes reach each other: "+portsAdvice))
	defer cancel()
	isOwn := func(n fs.NodeStatus) bool { return string(n.ID) == m.name && n.Member && n.State == fs.NodeAlive }
	for {
		isMember := false
		err := m.cluster().WithRole(ctx, pki.RoleNode, func(c *metarpc.Client, _ *pki.Credentials) error {
			s, err := c.Status(ctx)
			isMember = err == nil && s.Quorum && !s.CatchingUp() && slices.ContainsFunc(s.Nodes, isOwn)
			return err
		})
		if isMember {
			return nil
		}
		if retry.Sleep(ctx, 200*time.Millisecond) != nil {
			return errors.Join(fmt.Errorf("node %s has not joined: %w", m.name, context.Cause(ctx)), err)
		}
	}
}
