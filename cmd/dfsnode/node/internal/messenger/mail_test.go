package messenger

import (
	"encoding/base64"
	"net"
	"net/textproto"
	"strings"
	"testing"

	"dfs/cmd/internal/alerts"
	"dfs/test/must"
)

// serveMail is a strict server that offers only AUTH LOGIN. It returns what the client has said.
func serveMail(l net.Listener) (said []string) {
	conn := textproto.NewConn(must.Get(l.Accept()))
	defer conn.Close()
	ask := func(reply string) string {
		_ = conn.PrintfLine("%s", reply) // the next read fails, too
		line, _ := conn.ReadLine()
		return line
	}
	for line := ask("220 ready"); line != ""; {
		said = append(said, line)
		switch verb, rest, _ := strings.Cut(line, " "); {
		case (verb == "EHLO" || verb == "HELO") && !strings.Contains(rest, "."):
			line = ask("504 need a fully qualified name")
		case verb == "EHLO":
			line = ask("250-hello\r\n250 AUTH LOGIN")
		case verb == "AUTH":
			for _, prompt := range []string{"VXNlcm5hbWU6", "UGFzc3dvcmQ6"} {
				said = append(said, string(must.Get(base64.StdEncoding.DecodeString(ask("334 "+prompt)))))
			}
			line = ask("235 welcome")
		case verb == "DATA":
			ask("354 go on")
			must.Get(conn.ReadDotBytes())
			line = ask("250 queued")
		case verb == "QUIT":
			line = ask("221 bye")
		default:
			line = ask("250 fine")
		}
	}
	return said
}

func TestMail_SuitsAStrictServerWithAndWithoutAPassword(t *testing.T) {
	for _, user := range []string{"", "ops"} {
		l := must.Get(net.Listen("tcp", "127.0.0.1:0"))
		defer l.Close()
		said := make(chan []string)
		go func() { said <- serveMail(l) }()
		to := alerts.Receiver{Name: "team", Format: alerts.Mail, Server: l.Addr().String(), Security: alerts.NoTLS,
			From: "Our files <dfs@example.org>", To: []string{"ops@example.org"}, User: user}
		if user != "" {
			to.Secret = "pass word"
		}
		must.Succeed(t, Send(t.Context(), &to, oddMessage(1)))
		all := strings.Join(<-said, "\n")
		if !strings.Contains(all, "MAIL FROM:<dfs@example.org>") || strings.Contains(all, "AUTH LOGIN\nops\npass word") != (user != "") {
			t.Errorf("with the user %q, the client has said:\n%s", user, all)
		}
	}
}
