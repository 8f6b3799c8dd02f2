// Package alerts has the two documents behind the messages that tell people of findings. "dfs alerts" writes
// the Receivers, and the leader writes the Ledger; see cmd/dfsnode/node/internal/messenger.
package alerts

import (
	"errors"
	"fmt"
	"net"
	"net/mail"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"dfs/fs"
)

// ReceiversMax bounds the Receivers.
const ReceiversMax = 16

// Receivers lists where alerts go. The cluster stores it as fs.DocumentReceivers.
type Receivers []Receiver

// Index returns -1 if there is no such receiver.
func (list Receivers) Index(name string) int {
	return slices.IndexFunc(list, func(r Receiver) bool { return r.Name == name })
}

// Format says how a receiver is called.
type Format string

// The formats. They are stored.
const (
	Mail      Format = "mail"
	JSON      Format = "json"
	Ntfy      Format = "ntfy"
	Slack     Format = "slack"
	Heartbeat Format = "heartbeat" // no messages, but regular calls while all is well
)

// Security says how the connection to a mail server is protected.
type Security string

// The kinds of Security. They are stored.
const (
	StartTLS Security = "starttls"
	TLS      Security = "tls"
	NoTLS    Security = "none"
)

// Receiver is a mailbox or a webhook. Its JSON form has the secrets, so it must not be printed.
type Receiver struct {
	Name   string
	Format Format
	// Secret is the password of the mail server, or the bearer token of the webhook.
	Secret fs.Secret `json:",omitempty"`
	// Test changes when an admin asks for a test message.
	Test string `json:",omitempty"`

	URL   fs.Secret     `json:",omitempty"` // often the only credential
	Every time.Duration `json:",omitempty"` // of a Heartbeat

	To                 []string `json:",omitempty"`
	From, Server, User string   `json:",omitempty"` // Server is HOST:PORT
	Security           Security `json:",omitempty"`
}

var names = regexp.MustCompile(`^[A-Za-z0-9][-A-Za-z0-9._]{0,31}$`)

// Validate returns errors without secrets.
func (r *Receiver) Validate() error {
	if !names.MatchString(r.Name) {
		return errors.New("the name of a receiver comes first, and has up to 32 letters, digits, dots and dashes")
	}
	if strings.ContainsAny(string(r.Secret), "\r\n\x00") {
		return errors.New("the secret must be one line")
	}
	switch r.Format {
	case Mail:
		return r.validateMail()
	case JSON, Ntfy, Slack, Heartbeat:
		if u, err := url.Parse(string(r.URL)); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" {
			return errors.New("the address is neither an e-mail address, nor a URL that begins with https:// or http://")
		}
		return nil
	}
	return fmt.Errorf("there is no format %q; give %s, %s or %s", r.Format, JSON, Ntfy, Slack)
}

func (r *Receiver) validateMail() error {
	for _, address := range append([]string{r.From}, r.To...) {
		if _, err := mail.ParseAddress(address); err != nil {
			return fmt.Errorf("%q is no e-mail address: %w", address, err)
		}
	}
	host, port, err := net.SplitHostPort(r.Server)
	if _, unknown := strconv.ParseUint(port, 10, 16); err != nil || unknown != nil || host == "" {
		return errors.New("name the mail server with --smtp HOST or --smtp HOST:PORT")
	}
	switch {
	case !slices.Contains([]Security{StartTLS, TLS, NoTLS}, r.Security):
		return fmt.Errorf("--smtp-tls is %s, %s or %s", StartTLS, TLS, NoTLS)
	case (r.User == "") != (r.Secret == ""):
		return errors.New("give --user and --secret-file together")
	}
	return nil
}

// Target says where messages go, without secrets.
func (r *Receiver) Target() string {
	if r.Format == Mail {
		return strings.Join(r.To, ", ") + " through " + r.Server
	}
	u, err := url.Parse(string(r.URL))
	if err != nil {
		return "?"
	}
	return u.Scheme + "://" + u.Host + "/…"
}
