package config

import (
	"fmt"

	"github.com/spf13/pflag"
)

// Files holds the options of "dfs ls", "dfs cat" and "dfs cp".
type Files struct {
	HTTP      string
	TokenFile string
}

// Register declares the flags.
func (f *Files) Register(flags *pflag.FlagSet) {
	flags.StringVar(&f.HTTP, "http", "127.0.0.1:7480", "HTTP address of a node; default port 7480; with --addr, the default is that port of its nodes")
	flags.StringVar(&f.TokenFile, "token-file", "", "file with the secret of an account, which \"dfs account add\" has printed")
}

// Validate checks the values, without any access to the machine or the network.
func (f *Files) Validate() error {
	if f.HTTP == "" {
		return fmt.Errorf("%w: --http must not be empty", ErrUsage)
	}
	return nil
}
