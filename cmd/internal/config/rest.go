package config

import (
	"github.com/spf13/pflag"

	"dfs/fs/access"
	"dfs/fs/rest"
	"dfs/fs/vfs"
)

// REST holds the options of dfsnode for files over HTTP.
type REST struct {
	TokenFile      string
	RequireAccount bool
	MaxBytes       Bytes // 0: no limit
	UID, GID       uint32
}

func RequireAccount(flags *pflag.FlagSet, value *bool) {
	flags.BoolVar(value, "require-account", false,
		"without TLS, everybody needs an account: also root, the server's own user, and other machines with --insecure")
}

func (r *REST) register(flags *pflag.FlagSet) {
	RequireAccount(flags, &r.RequireAccount)
	flags.StringVar(&r.TokenFile, "rest-token-file", "", "file with bearer tokens, one per line")
	if err := flags.MarkDeprecated("rest-token-file",
		"but still works: make accounts with \"dfs account add\", and set --require-account instead"); err != nil {
		panic(err) // there is no such flag
	}
	flags.Var(&r.MaxBytes, "rest-max-bytes", "largest file that can be uploaded to /v1/fs/ (default: no limit)")
	flags.Uint32Var(&r.UID, "rest-uid", 0, "owner of files that are created through /v1/fs/ by root; other users own theirs")
	flags.Uint32Var(&r.GID, "rest-gid", 0, "group of the files that --rest-uid owns")
}

// Front returns the part of the HTTP front end's configuration that comes from options. The caller
// sets the rest.
func (r *REST) Front() (cfg rest.Config, err error) {
	cfg.Login = access.Login{Required: r.RequireAccount, Owner: vfs.Caller{UID: r.UID, GID: r.GID}}
	cfg.MaxBytes = int64(r.MaxBytes)
	if r.TokenFile != "" {
		if cfg.Tokens, err = rest.ReadTokens(r.TokenFile); err != nil {
			return cfg, usagef("--rest-token-file: %v", err)
		}
	}
	return cfg, nil
}
