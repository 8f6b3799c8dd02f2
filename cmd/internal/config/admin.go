package config

import (
	"time"

	"github.com/spf13/pflag"
)

// Admin holds the options that every dfs subcommand has.
type Admin struct {
	File     string // --config
	Addr     string
	Timeout  time.Duration
	Insecure bool
	TLS      TLS
}

// MachineFile has the values of --addr and --tls-dir for a machine that "dfs init" or "dfs join" has set up.
const MachineFile = "/etc/dfs/dfs.yaml"

// MachineTLSDir is the usual directory for a machine's certificates. "dfs init" and "dfs join" use it.
const MachineTLSDir = "/etc/dfs/tls"

// DefaultAddr is the node that commands ask without --addr.
const DefaultAddr = "127.0.0.1:7400"

func (a *Admin) Register(flags *pflag.FlagSet) {
	flags.StringVar(&a.File, "config", "", "YAML file of options, one \"option: value\" a line")
	flags.StringVar(&a.Addr, "addr", DefaultAddr,
		"nodes to ask, comma-separated, in this order until one answers; default port 7400")
	flags.DurationVar(&a.Timeout, "timeout", 10*time.Second, "give up after this time")
	flags.BoolVar(&a.Insecure, "insecure", false, "allow unencrypted, unauthenticated traffic beyond loopback")
	a.TLS.register(flags)
}

// Validate checks the values, without any access to the machine or the network.
func (a *Admin) Validate() error {
	if a.Addr == "" {
		return usagef("--addr must not be empty")
	}
	if a.Timeout <= 0 {
		return usagef("--timeout %s: want more than 0s", a.Timeout)
	}
	if a.TLS == (TLS{CA: a.TLS.CA}) && !a.Insecure { // enough for an account's secret
		return nil
	}
	return a.TLS.validate(a.Insecure)
}

// Files holds the options of "dfs ls", "dfs cat" and "dfs cp".
type Files struct {
	HTTP      string
	TokenFile string
}

func (f *Files) Register(flags *pflag.FlagSet) {
	flags.StringVar(&f.HTTP, "http", "127.0.0.1:7480",
		"HTTP address of a node; default port 7480; with --addr, the default is that port of its nodes")
	flags.StringVar(&f.TokenFile, "token-file", "", "file with the secret of an account, which \"dfs account add\" has printed")
}

// Validate checks the values, without any access to the machine or the network.
func (f *Files) Validate() error {
	if f.HTTP == "" {
		return usagef("--http must not be empty")
	}
	return nil
}
