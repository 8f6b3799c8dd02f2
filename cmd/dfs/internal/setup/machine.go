package setup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"dfs/cluster/pki"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/config"
)

// The places of the package.
const (
	etcDir       = "/etc/dfs"
	tlsDir       = config.MachineTLSDir
	authorityDir = etcDir + "/ca"
	nodeFile     = etcDir + "/dfsnode.yaml"
	dataDir      = "/var/lib/dfs"
	mountDir     = "/mnt/dfs"
	fstab        = "/etc/fstab"
)

// machine is one run of a command.
type machine struct {
	admin *admin.Options
	role  pki.Role

	// The flags. The checks fill in the defaults.
	name, address, dir, zone string
	stores                   []string
	witness                  bool
	replicas                 int
	mountPoint               string
	isDryRun                 bool
	tokenFlag                string

	token    pki.Token
	nodes    []string // HOST:PORT for RPC
	settings settings // that nodeFile has
	services services
	out      io.Writer
	steps    []step
	closing  []string // paragraphs that follow the last step

	isNameGiven    bool     // by --name
	hadCertificate bool     // one that works, for its role, before this run
	isRefused      bool     // the cluster refuses one of its certificates that has not expired
	unusable       []string // the file names of certificates that have expired or are refused
}

// step is one change of the machine. Repeating it does no harm.
type step struct {
	what string // follows "will"; "": it changes nothing
	do   func(context.Context) error
}

func (m *machine) add(what string, do func(context.Context) error) {
	m.steps = append(m.steps, step{what, do})
}

func (m *machine) warn(format string, args ...any) {
	output.Printf(m.out, "warning: "+format+"\n", args...)
}

func (m *machine) run(cmd *cobra.Command, plan func(context.Context) error) (err error) {
	ctx := cmd.Context()
	if os.Geteuid() != 0 {
		return fmt.Errorf("only root can set up a machine: put sudo before %q", cmd.CommandPath())
	}
	m.out = cmd.OutOrStdout()
	if m.services, err = findServices(ctx); err != nil {
		return err
	}
	if m.settings, err = config.ReadFile(nodeFile); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if err := plan(ctx); err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	output.Printf(m.out, "%s will\n", cmd.CommandPath())
	for _, s := range m.steps {
		if s.what != "" {
			output.Printf(m.out, "  - %s\n", s.what)
		}
	}
	if m.isDryRun {
		return nil
	}
	for _, s := range m.steps {
		if err := s.do(ctx); err != nil {
			return fmt.Errorf("%w\nWhen that is mended, run this command again; it goes on from there", err)
		}
	}
	for _, paragraph := range append(m.closing, m.services.leftToDo()...) {
		if err := output.Write(m.out, "\n"+paragraph+"\n"); err != nil {
			return err
		}
	}
	return nil
}

// cluster returns the options with which this machine reaches its cluster.
func (m *machine) cluster() *admin.Options {
	a := *m.admin
	a.Addr, a.Insecure, a.TLS = shortList(m.nodes), false, config.TLS{Dir: tlsDir}
	return &a
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, os.ErrNotExist)
}

// planCommon adds the steps that follow once the machine has its certificates.
func (m *machine) planCommon() {
	if !exists(config.MachineFile) {
		m.add("name the cluster in "+config.MachineFile+", so that dfs needs no options", func(context.Context) error {
			return addSettings(config.MachineFile, settings{"addr": shortList(m.nodes), "tls-dir": tlsDir})
		})
	}
	if m.services.hasSystemd {
		m.add("enable "+renewalTimer+", which renews certificates and learns of new nodes", func(ctx context.Context) error {
			return systemctl(ctx, "enable", "--now", renewalTimer)
		})
	} else {
		m.services.leave(`dfs ca refresh    # daily, as from cron`)
	}
}
