package messenger

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"net"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"

	"github.com/wneessen/go-mail"

	"dfs/cmd/internal/alerts"
)

// Send implements Config.Send. Its errors may contain secrets.
func Send(ctx context.Context, to *alerts.Receiver, m *Message) error {
	if err := to.Validate(); err != nil {
		return err
	}
	if to.Format == alerts.Mail {
		return sendMail(ctx, to, m)
	}
	request, err := newRequest(ctx, to, m)
	if err != nil {
		return err
	}
	if to.Secret != "" {
		request.Header.Set("Authorization", "Bearer "+string(to.Secret))
	}
	// A redirect would turn a POST into a GET, which succeeds and delivers nothing.
	client := http.Client{Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	reply, err := client.Do(request)
	if err != nil {
		return err
	}
	_ = reply.Body.Close() // it may repeat the request, so nobody reads it
	if reply.StatusCode/100 != 2 {
		return fmt.Errorf("the server replies %d %s", reply.StatusCode, http.StatusText(reply.StatusCode))
	}
	return nil
}

// ntfyBytesMax is below the size from which ntfy takes a text for an attachment.
const ntfyBytesMax = 4000

var slackEscapes = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

type slackBody struct {
	Text     string `json:"text"`
	Markdown bool   `json:"mrkdwn"`
}

// jsonBody is public; see docs/alerts.md.
type jsonBody struct {
	*Message
	Subject, Text string
}

func newRequest(ctx context.Context, to *alerts.Receiver, m *Message) (_ *http.Request, err error) {
	method, header, body := http.MethodPost, http.Header{"Content-Type": {"application/json"}}, []byte(nil)
	switch to.Format {
	case alerts.Heartbeat:
		method, header = http.MethodGet, http.Header{}
	case alerts.Ntfy:
		header = http.Header{"Content-Type": {"text/plain; charset=utf-8"},
			"Title": {mime.BEncoding.Encode("utf-8", m.Subject())}}
		if m.isCritical() {
			header.Set("Priority", "high")
		}
		body = []byte(shorten(m.Text(), ntfyBytesMax))
	case alerts.Slack:
		body, err = json.Marshal(slackBody{Text: slackEscapes.Replace(m.Subject() + "\n\n" + m.Text())})
	default:
		all := *m
		all.Alerts = append([]alerts.Alert{}, m.Alerts...) // not null
		body, err = json.Marshal(jsonBody{&all, m.Subject(), m.Text()})
	}
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, method, string(to.URL), bytes.NewReader(body))
	if err == nil {
		request.Header = header
	}
	return request, err
}

func sendMail(ctx context.Context, to *alerts.Receiver, m *Message) error {
	letter := mail.NewMsg(mail.WithNoDefaultUserAgent())
	if err := errors.Join(letter.From(to.From), letter.To(to.To...)); err != nil {
		return err
	}
	letter.Subject(m.Subject())
	letter.SetGenHeader("Auto-Submitted", "auto-generated") // RFC 3834: no replies about holidays
	letter.SetBodyString(mail.TypeTextPlain, m.Text())
	host, port, _ := net.SplitHostPort(to.Server) // Validate has checked it
	number, _ := strconv.Atoi(port)
	options := []mail.Option{mail.WithPort(number), mail.WithTimeout(sendTimeout), mail.WithHELO(fullName(letter)),
		mail.WithDialContextFunc(dialUntil(ctx, to, host))}
	if to.Security != alerts.StartTLS {
		options = append(options, mail.WithTLSPolicy(mail.NoTLS))
	}
	if to.Security == alerts.TLS {
		options = append(options, mail.WithSSL())
	}
	if to.User != "" {
		// The library sends a password in the clear only on loopback. Its own choice of a mechanism would take
		// a connection from dialUntil for unencrypted.
		auth := mail.WithOpportunisticSMTPAuth(mail.SMTPAuthPlain, mail.SMTPAuthLogin,
			mail.SMTPAuthSCRAMSHA256, mail.SMTPAuthCramMD5)
		options = append(options, auth, mail.WithUsername(to.User), mail.WithPassword(string(to.Secret)))
	}
	client, err := mail.NewClient(host, options...)
	if err != nil {
		return err
	}
	err = client.DialAndSendWithContext(ctx, letter)
	if letter.IsDelivered() { // a server that hangs up afterwards must not get the letter again
		return nil
	}
	return err
}

// fullName returns a name with a domain for this machine. Many mail servers reject a greeting without one.
func fullName(letter *mail.Msg) string {
	name, _ := os.Hostname() // without one, the sender's domain is left
	if strings.Contains(name, ".") {
		return name
	}
	sender := letter.GetFrom()[0].Address
	return strings.TrimPrefix(name+"."+sender[strings.LastIndex(sender, "@")+1:], ".")
}

// dialUntil closes the connection when ctx ends. The library applies its context only to dialling.
func dialUntil(ctx context.Context, to *alerts.Receiver, host string) mail.DialContextFunc {
	return func(dialling context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(dialling, network, addr)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() }) // the attempt is over
		if to.Security == alerts.TLS {
			return tls.Client(conn, &tls.Config{ServerName: host}), nil
		}
		return conn, nil
	}
}

// describe returns the text of an error without the receiver's secrets.
func describe(to *alerts.Receiver, err error) string {
	if withURL, ok := errors.AsType[*url.Error](err); ok {
		err = withURL.Err
	}
	text, secrets := err.Error(), []string{string(to.URL), string(to.Secret)}
	if u, err := url.Parse(string(to.URL)); err == nil && len(u.RequestURI()) > 1 { // a broken server may repeat it
		secrets = append(secrets, u.RequestURI())
	}
	for _, secret := range secrets {
		if secret != "" {
			text = strings.ReplaceAll(text, secret, "(secret)")
		}
	}
	return shorten(oneLine(text), textMax)
}
