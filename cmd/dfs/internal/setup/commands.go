// Package setup has the commands "dfs init" and "dfs join", which make a machine a part of a cluster.
//
// Both first check the machine, and make a plan: a list of steps, without those that an earlier run has
// done. So they can say what they will change, and can be repeated. The steps only add files and lines,
// and replace certificates that no longer work.
package setup

import (
	"bufio"
	"cmp"
	"context"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cluster/pki"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/printable"
	"dfs/fs/textfile"
)

const commonHelp = `Run it as root. It first checks the name, the ports, the clock and the disks, and says what it will
change. It uses only empty directories, and keeps the options that /etc/dfs/dfsnode.yaml has already.
After an interruption, run it again. Without systemd, it prints the commands that you must run.

Afterwards dfs needs no options on this machine: /etc/dfs/dfs.yaml names the nodes and the certificates.`

const initLong = `Makes this machine the first node of a new cluster with TLS, and prints the commands for further
machines. The cluster stores all data three times, and fsync waits for two machines. While it has fewer
nodes, it uses all of them, and copies the data when more have joined.

` + commonHelp + `

The certificate authority is made in /etc/dfs/ca. No node needs that directory, so move it to a safe
place outside the cluster.`

const joinLong = `Makes this machine a part of the cluster that has the NODES. "dfs init" prints this command, and so
does "dfs join-token --command". The join token decides what the machine becomes:

    node    it stores data; with --witness, it only votes, beside two servers
    mount   a client, with a mount at --mount that returns after a reboot
    admin   an operator's machine, which manages the cluster and uses its files without a mount

A machine that has joined before keeps its certificate if that has the rights of the token, and gets a
new one if the old one has expired or was revoked. Otherwise the command fails, and says what to do.

The command reads the token from its standard input, because other users can see a command line, and
sudo logs it.

` + commonHelp

// InitCommand returns the command "dfs init".
func InitCommand(a *admin.Options) *cobra.Command {
	m := &machine{admin: a, role: pki.RoleNode}
	cmd := &cobra.Command{
		Use:     "init",
		Short:   "Make this machine the first node of a new cluster",
		Long:    initLong,
		Example: "  dfs init\n  dfs init --store /mnt/a --store /mnt/b --mount /mnt/x\n  dfs init --replicas 2",
		Args:    cli.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return m.run(cmd, m.planInit) },
	}
	m.declare(cmd, "at which other machines reach this node (default: this machine's only address, or that of its default route)")
	cmd.Flags().IntVar(&m.replicas, "replicas", 0, "copies of all file data; 2 for two servers and a witness (default 3)")
	return cmd
}

const replicasDefault = 3

// JoinCommand returns the command "dfs join".
func JoinCommand(a *admin.Options) *cobra.Command {
	m := &machine{admin: a}
	cmd := &cobra.Command{
		Use:   "join NODES",
		Short: "Make this machine a node, a client or an operator's machine of a cluster",
		Long:  joinLong,
		Example: `  echo "$TOKEN" | dfs join 10.0.0.1 --store /mnt/a
  echo "$TOKEN" | dfs join 10.0.0.1 --witness
  echo "$TOKEN" | dfs join 10.0.0.1 --mount /mnt/x`,
		Args: cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if _, err := pki.ParseToken(args[0]); err == nil {
				return admin.UsageError("NODES are addresses; give the token as in: echo TOKEN | dfs join NODES")
			}
			if m.token, err = readToken(cmd, m.tokenFlag); err != nil {
				return err
			}
			m.role = m.token.Role
			return m.run(cmd, func(ctx context.Context) error { return m.planJoin(ctx, args[0]) })
		},
	}
	m.declare(cmd, "at which other machines reach this node (default: the one that leads to NODES)")
	cmd.Flags().BoolVar(&m.witness, "witness", false, "make a witness: a small machine that votes beside two servers")
	cmd.Flags().StringVar(&m.tokenFlag, "join-token", "", "@FILE with the token, or the token itself (default: standard input)")
	return cmd
}

func (m *machine) declare(cmd *cobra.Command, addressHelp string) {
	flags := cmd.Flags()
	flags.StringVar(&m.name, "name", "", "of this machine in the cluster, which never changes (default: its host name)")
	flags.StringVar(&m.address, "address", "", "IP address or host name "+addressHelp)
	flags.StringVar(&m.dir, "dir", "", "a node's data directory, best on an SSD (default "+dataDir+")")
	flags.StringSliceVar(&m.stores, "store", nil,
		"empty directory on a disk for file data; give one for each disk (default: in --dir)")
	flags.StringVar(&m.zone, "zone", "", "failure domain of a node, such as its rack")
	flags.StringVar(&m.mountPoint, "mount", "", "directory at which to mount the filesystem (default for a client: "+mountDir+")")
	flags.BoolVar(&m.isDryRun, "dry-run", false, "only check, and say what would change")
}

func readToken(cmd *cobra.Command, flag string) (pki.Token, error) {
	if flag != "" {
		return config.ReadToken(flag)
	}
	const tokenMax = 4 << 10
	in := cmd.InOrStdin()
	if f, ok := in.(*os.File); ok && printable.IsTerminal(f) {
		output.Printf(cmd.ErrOrStderr(), "join token: ")
		line := make(chan string, 1)
		go func() { // it ends with the process: a read of standard input cannot be interrupted
			text, _ := bufio.NewReader(f).ReadString('\n') // ParseToken refuses what is incomplete
			line <- text
		}()
		select {
		case text := <-line:
			in = strings.NewReader(text)
		case <-cmd.Context().Done():
			return pki.Token{}, cmd.Context().Err()
		}
	}
	text, err := io.ReadAll(io.LimitReader(in, tokenMax))
	token, invalid := pki.ParseToken(string(textfile.Plain(text)))
	if err = cmp.Or(err, invalid); err != nil {
		return token, admin.UsageError(`standard input: %v; "dfs join-token --command" on a node prints the whole command`, err)
	}
	return token, nil
}
