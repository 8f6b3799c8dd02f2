package receivers

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/test/must"
)

func TestReceiver_IsReadAsPeopleTypeIt(t *testing.T) {
	file := filepath.Join(t.TempDir(), "password")
	must.Succeed(t, os.WriteFile(file, []byte("\xef\xbb\xbfhidden word\r\n"), 0o600))
	for _, c := range []struct {
		options
		address, want string
	}{
		{options{server: "mail.example.org"}, "a@example.org", "mail starttls a@example.org through mail.example.org:587"},
		{options{server: "m:465", user: "u", secretFile: file}, "mailto:a@x.org; B <b@x.org>,", "mail tls a@x.org, b@x.org through m:465"},
		{options{server: "localhost:25"}, "root@localhost", "mail none root@localhost through localhost:25"},
		{options{format: "Slack"}, "-", "slack  https://hooks.example.org/…"},
		{options{heartbeat: "1d"}, "https://u:hidden@example.org/hidden", "heartbeat  https://example.org/…"},
		{options{}, "a@example.org", "--smtp HOST"},
		{options{server: "m", user: "u"}, "a@example.org", "together"},
		{options{server: "m", user: "u", secretFile: file, security: "none"}, "a@example.org", "unencrypted"},
		{options{}, "hooks.example.org/hidden", "begins with https://"},
		{options{format: "teams"}, "https://example.org/hidden", "no format"},
		{options{heartbeat: "5"}, "https://example.org/hidden", "such as 5m"},
	} {
		r, err := c.receiver("n", c.address, strings.NewReader("https://hooks.example.org/hidden\r\n"))
		got := fmt.Sprintf("%s %s %s", r.Format, r.Security, r.Target())
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) || strings.Contains(got+fmt.Sprint(r), "hidden") {
			t.Errorf("%s: got %q, want %q", c.address, got, c.want)
		}
		if c.secretFile != "" && r.Secret != "hidden word" {
			t.Errorf("the password is %q", string(r.Secret))
		}
	}
}
