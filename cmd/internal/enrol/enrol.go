// Package enrol gets the certificate of a new machine from the cluster, in exchange for a join
// token.
package enrol

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"dfs/cluster"
	"dfs/cluster/pki"
	"dfs/cmd/internal/config"
	"dfs/fs"
	"dfs/fs/retry"
)

// Pause after a round in which no node issued a certificate.
const (
	pauseMin = time.Second
	pauseMax = 10 * time.Second
)

type Config struct {
	Token string   // value of --join-token
	Dir   string   // directory for the files
	Role  pki.Role // of the program
	Name  string   // of this machine in the certificate; default: the host name
	File  string   // name of the files, without their endings; default: Name
	Hosts []string // host names and addresses in a node's certificate
	Nodes []string // host:port of the nodes to ask, in this order
	Log   *slog.Logger
}

// Ensure gets the certificate and its key unless cfg.Dir already has them. In that case it ignores
// the token, which may have expired long ago, unless a mount's certificate has expired, too. A token
// with a restriction that the certificate lacks is an error.
func Ensure(ctx context.Context, cfg Config) error {
	if cfg.Name == "" {
		cfg.Name = hostName()
	}
	files, err := pki.FilesIn(cfg.Dir, cfg.Role)
	if errors.Is(err, fs.ErrNotExist) {
		return Fetch(ctx, cfg)
	}
	if err != nil {
		return err
	}
	// A node replaces its certificate itself. One with another name does not come from a token.
	invalid := files.CheckDates()
	if invalid == nil || cfg.Role == pki.RoleNode || filepath.Base(files.Cert) != cfg.Name+".crt" {
		if err := checkRestriction(cfg.Token, files); err != nil {
			return err
		}
		cfg.Log.Info("--join-token has no effect, because this machine has a certificate; "+
			"to get another one, give an empty --tls-dir", "certificate", files.Cert)
		return nil
	}
	if err := Fetch(ctx, cfg); err != nil {
		return fmt.Errorf("%w; the join token has not replaced it: %w", invalid, err)
	}
	return nil
}

// checkRestriction returns an error if a token would give a restriction that the certificate lacks.
func checkRestriction(text string, files pki.Files) error {
	token, err := config.ReadToken(text)
	if err != nil || !token.Squash.On() { // the token's file may be long gone
		return nil
	}
	own, err := files.Holder()
	if err == nil && own.Scope.Squash != token.Squash {
		return fmt.Errorf(`%w: the join token has the restriction %s, but %s does not; run "dfs ca revoke %s", and `+
			`"dfs join" on this machine`, config.ErrUsage, token.Squash, files.Cert, own.Name)
	}
	return err
}

// Fetch gets the certificate, whatever c.Dir has. It tries until ctx ends or the cluster refuses the
// token (fs.ErrPermission).
func Fetch(ctx context.Context, c Config) error {
	token, err := config.ReadToken(c.Token)
	if err != nil {
		return err
	}
	if token.Role != c.Role {
		return fmt.Errorf("%w: the join token is for a %s, not for a %s", config.ErrUsage, token.Role, c.Role)
	}
	return pki.Enrol(ctx, c.Dir, cmp.Or(c.File, c.Name), token, func(ctx context.Context, csr []byte) (*pki.Grant, error) {
		return c.ask(ctx, token, cluster.EnrolRequest{CSR: csr, Name: c.Name, Hosts: c.Hosts})
	})
}

// ask asks all nodes in turn, again and again, until one issues a certificate or refuses the token.
func (c *Config) ask(ctx context.Context, token pki.Token, r cluster.EnrolRequest) (*pki.Grant, error) {
	logged := ""
	wait := retry.Backoff{Min: pauseMin, Max: pauseMax}
	for {
		g, err := c.askEach(ctx, token, r)
		if err == nil || errors.Is(err, fs.ErrPermission) {
			return g, err
		}
		if err.Error() != logged {
			logged = err.Error()
			c.Log.Warn("no node has accepted the join token yet; retrying", "token", token.ID, "err", err)
		}
		if ended := wait.Sleep(ctx); ended != nil {
			return nil, fmt.Errorf("%w: %w", err, ended)
		}
	}
}

// askEach asks each node until one issues a certificate. If one refuses the token it stops, because
// that reply came from the leader.
func (c *Config) askEach(ctx context.Context, token pki.Token, r cluster.EnrolRequest) (*pki.Grant, error) {
	var errs []error
	for _, addr := range c.Nodes {
		g, err := cluster.Enrol(ctx, addr, token, r)
		if err == nil {
			c.Log.Info("got a certificate for the join token", "node", addr, "token", token.ID, "dir", c.Dir)
			return g, nil
		}
		if errors.Is(err, fs.ErrPermission) {
			return nil, err
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}

// hostName returns the machine's name, or "machine" if the name is not valid in a certificate and a
// file name.
func hostName() string {
	host, err := os.Hostname()
	if err != nil || !pki.ValidName(host) {
		return "machine"
	}
	return strings.ToLower(host)
}
