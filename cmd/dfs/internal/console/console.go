// Package console has the command "dfs console", a proxy that serves a node's web console on this machine.
// The proxy shows this machine's certificates to the node, so the browser needs none.
//
// The browser proves with a secret that the operator has opened it. The page takes the secret from the
// fragment of its link, and sends it as a bearer token. A cookie would also go to the other ports of this
// machine, which any user can open.
package console

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"

	"github.com/spf13/cobra"

	"dfs/cluster"
	"dfs/cluster/pki"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/dfs/internal/remote"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
)

const long = `Serves the web console on this machine, and prints a link to it. The console has the rights of this
machine's certificates, so your browser needs none. It works until you end the command.

The link contains a secret, which keeps other users of this machine and other web pages out. The port is
open only on loopback. If your browser runs on another machine, forward the port with ssh:

    ssh -L 7481:127.0.0.1:7481 root@a dfs console --listen 127.0.0.1:7481`

// Command returns the command "dfs console".
func Command(a *admin.Options) *cobra.Command {
	files, listen := &config.Files{}, ""
	cmd := &cobra.Command{
		Use:   "console",
		Short: "Open the web console without a certificate in the browser",
		Long:  long,
		Args:  cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !cluster.IsLoopback(listen) {
				return admin.UsageError("--listen %s: want a loopback address with a port, such as 127.0.0.1:7481", listen)
			}
			nodes, err := remote.HTTPAddrs(a, cmd.Flags(), files)
			if err != nil {
				return err
			}
			p := &proxy{admin: a, nodes: nodes, secret: rand.Text()}
			return p.run(cmd, listen)
		},
	}
	cmd.Flags().StringVar(&listen, "listen", "127.0.0.1:0", "address of the console; with port 0, any free port")
	files.Register(cmd.Flags())
	_ = cmd.Flags().MarkHidden("token-file") // it exists, and the console does not use it
	config.NotFromEnvironment(cmd.Flags(), "listen")
	return cmd
}

func (p *proxy) run(cmd *cobra.Command, listen string) (err error) {
	ctx, a := cmd.Context(), p.admin
	roles := map[pki.Role]*http.RoundTripper{pki.RoleAdmin: &p.manages, pki.RoleMount: &p.usesFiles}
	if a.Lacks(pki.RoleAdmin) && !a.Lacks(pki.RoleMount) {
		delete(roles, pki.RoleAdmin)
	} else if a.Lacks(pki.RoleMount) || a.TLS.Cert != "" {
		delete(roles, pki.RoleMount)
	}
	for role, transport := range roles {
		credentials, err := a.OpenCredentials(ctx, role)
		if err != nil {
			return err
		}
		if credentials != nil {
			defer credentials.Close() // it never fails
		}
		*transport = a.GuardHTTP(cluster.HTTPClient(a.Insecure, credentials)).Transport
	}
	if err := p.findNode(ctx); err != nil {
		return err
	}
	listener, err := cluster.ListenHTTP(ctx, listen, false, nil, "--listen", nil)
	if err != nil {
		return err
	}
	server := cluster.HTTPServer(p, slog.New(slog.DiscardHandler))
	server.BaseContext = func(net.Listener) context.Context { return ctx }
	defer context.AfterFunc(ctx, func() { _ = server.Close() })() // Serve reports the end
	output.Printf(cmd.OutOrStdout(), "http://%s/#key=%s\n", listener.Addr().String(), p.secret)
	output.Printf(cmd.ErrOrStderr(), "Open this link in a browser, and keep it secret. Ctrl-C ends the console.\n")
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve the console: %w", err)
	}
	return nil
}
