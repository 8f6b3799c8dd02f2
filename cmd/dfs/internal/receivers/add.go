package receivers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/mail"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/alerts"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/diagnosis"
	"dfs/fs"
	"dfs/fs/textfile"
	"dfs/raftmeta/metarpc"
)

const addLong = `Adds a receiver of alerts, or replaces the one with this name. ADDRESS is a list of e-mail addresses
with commas, or the URL of a webhook. With "-" it is read from standard input, so that a secret URL
stays out of the shell's history. Each node with metadata must be able to reach the server.

A message goes out when a finding has lasted for two minutes (30 s if it is critical), when it gets
worse, and when it ends. With --heartbeat the URL gets no messages. The cluster calls it regularly
instead, unless a finding is critical or another receiver fails.`

const heartbeatMin = 10 * time.Second

// options are what the user has typed.
type options struct {
	format, heartbeat, secretFile, server, security, from, user string
}

func addCommand(a *admin.Options) *cobra.Command {
	var o options
	cmd := &cobra.Command{
		Use:   "add NAME ADDRESS",
		Short: "Add a mailbox or a webhook that gets alerts",
		Long:  addLong,
		Example: `  dfs alerts add team ops@example.org --smtp mail.example.org --user ops --secret-file password.txt
  dfs alerts add phone https://ntfy.example.org/dfs --format ntfy
  dfs alerts add watch https://watch.example.org/ping/dfs --heartbeat 5m`,
		Args: cli.Args(cobra.ExactArgs(2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := o.receiver(args[0], args[1], cmd.InOrStdin())
			if err != nil {
				return admin.UsageError("%v", err)
			}
			return a.Connect(cmd.Context(), func(ctx context.Context, c *metarpc.Client) error {
				if err := update(ctx, c, func(all *alerts.Receivers) error { return put(all, r) }); err != nil {
					return err
				}
				return output.Printf(cmd.OutOrStdout(), "%s is set: %s; try it with \"dfs alerts test %[1]s\"\n",
					r.Name, r.Target())
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.format, "format", "", "`form` of the calls of a webhook: json (default), ntfy or slack")
	f.StringVar(&o.heartbeat, "heartbeat", "", "call the URL at intervals of this `time` while the cluster works")
	f.StringVar(&o.secretFile, "secret-file", "", "`file` with the password of --user, or with the bearer token of the webhook")
	f.StringVar(&o.server, "smtp", "", "mail `server`, HOST or HOST:PORT (default port: 587)")
	f.StringVar(&o.security, "smtp-tls", "",
		"`mode`: starttls, tls or none (default: tls on port 465, none on loopback, else starttls)")
	f.StringVar(&o.from, "from", "", "`address` of the sender (default: the first one that gets the mail)")
	f.StringVar(&o.user, "user", "", "`name` with which to log in at the mail server")
	return cmd
}

func put(all *alerts.Receivers, r alerts.Receiver) error {
	switch i := all.Index(r.Name); {
	case i >= 0:
		r.Test = (*all)[i].Test
		(*all)[i] = r
	case len(*all) >= alerts.ReceiversMax:
		return fmt.Errorf(`a cluster has at most %d receivers; remove one with "dfs alerts rm"`, alerts.ReceiversMax)
	default:
		*all = append(*all, r)
	}
	return nil
}

const inputMax = 8 << 10

func (o *options) receiver(name, address string, stdin io.Reader) (r alerts.Receiver, err error) {
	r.Name = name
	if address == "-" {
		text, err := textfile.ReadAll(stdin, "standard input", inputMax)
		if err != nil {
			return r, err
		}
		address = string(text)
	}
	if o.secretFile != "" {
		text, err := textfile.ReadUpTo(o.secretFile, inputMax)
		if err != nil {
			return r, fmt.Errorf("--secret-file: %w", err)
		}
		if r.Secret = fs.Secret(strings.TrimRight(string(text), "\n")); r.Secret == "" {
			return r, errors.New("--secret-file: the file is empty")
		}
	}
	if address = strings.TrimSpace(address); strings.Contains(address, "@") && !strings.Contains(address, "://") {
		err = o.setMail(&r, strings.TrimPrefix(address, "mailto:"))
	} else {
		err = o.setWebhook(&r, address)
	}
	return r, cmp.Or(err, r.Validate())
}

func (o *options) setWebhook(r *alerts.Receiver, address string) (err error) {
	r.URL, r.Format = fs.Secret(address), alerts.Format(cmp.Or(strings.ToLower(o.format), string(alerts.JSON)))
	r.Secret = fs.Secret(strings.TrimSpace(string(r.Secret)))
	switch {
	case o.server+o.security+o.from+o.user != "":
		return errors.New("--smtp, --smtp-tls, --from and --user are only for e-mail addresses")
	case o.format != "" && (o.heartbeat != "" || r.Format == alerts.Mail || r.Format == alerts.Heartbeat):
		return errors.New("give either --format json, ntfy or slack, or --heartbeat with a time")
	case o.heartbeat != "":
		r.Format = alerts.Heartbeat
		if r.Every, err = config.ParseDuration(o.heartbeat); err != nil || r.Every < heartbeatMin {
			return fmt.Errorf("--heartbeat: give a time of at least %v, such as 5m", heartbeatMin)
		}
	}
	return nil
}

func (o *options) setMail(r *alerts.Receiver, addresses string) error {
	if o.format+o.heartbeat != "" {
		return errors.New("--format and --heartbeat are only for URLs")
	}
	list, err := mail.ParseAddressList(strings.Trim(strings.ReplaceAll(addresses, ";", ","), ", "))
	if err != nil {
		return fmt.Errorf("give e-mail addresses with commas between them: %w", err)
	}
	for _, to := range list {
		r.To = append(r.To, to.Address)
	}
	r.Format, r.From, r.User, r.Server = alerts.Mail, cmp.Or(o.from, r.To[0]), o.user, o.server
	if _, _, err := net.SplitHostPort(r.Server); err != nil {
		r.Server = net.JoinHostPort(strings.Trim(r.Server, "[]"), "587")
	}
	switch r.Security = alerts.Security(strings.ToLower(o.security)); {
	case r.Security != "":
	case strings.HasSuffix(r.Server, ":465"):
		r.Security = alerts.TLS
	case diagnosis.IsLoopback(r.Server):
		r.Security = alerts.NoTLS
	default:
		r.Security = alerts.StartTLS
	}
	if r.Security == alerts.NoTLS && r.User != "" && !diagnosis.IsLoopback(r.Server) {
		return errors.New("--smtp-tls none would send the password unencrypted")
	}
	return nil
}
