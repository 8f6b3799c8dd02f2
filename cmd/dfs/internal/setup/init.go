package setup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"dfs/cluster"
	"dfs/cluster/pki"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/identity"
	"dfs/cmd/internal/config"
	"dfs/fs"
	"dfs/fs/durable"
	"dfs/raftmeta/metarpc"
)

// The tokens that "dfs init" prints.
const (
	tokenUses = 10
	tokenLife = time.Hour
)

// planInit forms the cluster with a node that it runs itself. So no file ever tells a node to form one: after
// the loss of its data directory, that node would begin a second, empty cluster.
//
// config.MachineFile is written after that, and marks a machine that must form no cluster any more.
func (m *machine) planInit(ctx context.Context) error {
	inFile, _ := strconv.Atoi(m.settings["replicas"]) // the node refuses what is no number
	m.replicas = cmp.Or(m.replicas, inFile, replicasDefault)
	if m.replicas < 1 || m.replicas > fs.PolicyReplicasMax {
		return admin.UsageError("--replicas %d: want 1 to %d", m.replicas, fs.PolicyReplicasMax)
	}
	if err := m.chooseName(); err != nil {
		return err
	}
	if err := m.chooseAddress(ctx); err != nil {
		return err
	}
	m.nodes = []string{net.JoinHostPort(m.address, strconv.Itoa(cluster.PortRPC))}
	if err := m.checkFirst(); err != nil {
		return err
	}
	m.checkOwnClock()
	if !exists(filepath.Join(tlsDir, pki.CACertFile)) {
		m.add("make a certificate authority in "+authorityDir+", and this machine's certificates in "+tlsDir, m.makeAuthority)
	}
	m.add("", m.issueOwn)
	if err := m.planNode(ctx, m.address); err != nil {
		return err
	}
	if !exists(config.MachineFile) {
		m.add(fmt.Sprintf("form a new cluster that keeps %d copies of all data", m.replicas), m.form)
	} else if m.services.hasSystemd {
		m.add("", func(ctx context.Context) error { return m.startNode(ctx) })
		m.add("", m.invite)
	}
	m.planCommon()
	m.planStart()
	if exists(authorityDir) || !exists(config.MachineFile) {
		m.add("", func(context.Context) error {
			m.closing = append(m.closing, authorityAdvice)
			return nil
		})
	}
	return m.planMount()
}

const authorityAdvice = "The key of the certificate authority is in " + authorityDir + `. No node needs that directory. You do for
special certificates, and to extend the authority in ten years. Put it in a safe place outside the cluster:

    tar -C /etc/dfs --transform s/^ca/dfs-ca/ -cf - ca >/PATH/OF/A/USB-STICK/dfs-ca.tar && rm -r ` + authorityDir

// checkFirst refuses a machine that belongs to a cluster which this command has not begun.
func (m *machine) checkFirst() error {
	const advice = `to add this machine to its cluster, use "dfs join"`
	if exists(config.MachineFile) {
		if m.settings["join"] != m.address || !m.hasNodeData() {
			return fmt.Errorf("%s says that this machine belongs to a cluster already; %s", config.MachineFile, advice)
		}
		return nil
	}
	own, err := os.ReadFile(filepath.Join(tlsDir, pki.CACertFile))
	if errors.Is(err, os.ErrNotExist) {
		return checkEmpty(tlsDir)
	}
	if made, _ := os.ReadFile(filepath.Join(authorityDir, pki.CACertFile)); err != nil || !bytes.Equal(own, made) {
		return fmt.Errorf("%s has the certificates of another cluster; %s", tlsDir, advice)
	}
	return nil
}

// makeAuthority gives each directory its name only when it is complete.
func (m *machine) makeAuthority(context.Context) error {
	publish := func(dir string, fill func(string) error) error {
		draft := dir + ".new"
		if err := os.RemoveAll(draft); err != nil {
			return err
		}
		if err := fill(draft); err != nil {
			return err
		}
		_ = os.Remove(dir) // if it is there and not empty, the rename fails
		return errors.Join(durable.SyncDir(draft), durable.Rename(draft, dir))
	}
	if err := makeDir(etcDir); err != nil {
		return err
	}
	if !exists(authorityDir) {
		if err := publish(authorityDir, pki.InitCA); err != nil {
			return err
		}
	}
	return publish(tlsDir, func(dir string) error {
		return pki.Issue(authorityDir, dir, pki.Request{Role: pki.RoleNode, Name: m.name, Hosts: m.hosts()})
	})
}

// form runs the node until the cluster exists, and has the tokens.
func (m *machine) form(ctx context.Context) (err error) {
	stop, running, err := m.services.runNode(ctx, "--bootstrap-expect", "1", "--replicas", strconv.Itoa(m.replicas))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	if err := m.awaitMember(running); err != nil {
		return err
	}
	return m.invite(ctx)
}

// invite makes a token for each kind of machine.
func (m *machine) invite(ctx context.Context) error {
	text := &strings.Builder{}
	text.WriteString("Install dfs on each further machine, and run one of these commands there. They work for one hour;\n" +
		"\"dfs join-token --command\" makes new ones. Keep them secret.\n")
	err := m.cluster().ConnectAs(ctx, func(ctx context.Context, c *metarpc.Client, self *pki.Credentials) error {
		for _, kind := range []struct {
			role  pki.Role
			title string
		}{
			{pki.RoleNode, "a node; add --store DIR for each disk, or --witness"},
			{pki.RoleMount, "a client; it mounts at " + mountDir + ", unless you add --mount DIR"},
			{pki.RoleAdmin, "an operator's machine"},
		} {
			t, err := identity.Invite(ctx, c, self, identity.Invitation{Role: kind.role, Uses: tokenUses, Life: tokenLife})
			if err != nil {
				return fmt.Errorf("make a join token: %w", err)
			}
			text.WriteString("\n    # " + kind.title + "\n    " + t.Command + "\n")
		}
		return nil
	})
	m.closing = append(m.closing, strings.TrimSuffix(text.String(), "\n"))
	return err
}
