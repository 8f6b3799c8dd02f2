package messenger

import (
	"context"
	"encoding/json"
	"io"
	"mime"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"dfs/cmd/internal/alerts"
	"dfs/fs"
	"dfs/test/must"
)

// oddMessage has a name with all that could become markup, a header or a line of its own.
func oddMessage(alertCount int) *Message {
	const name = "/grüße <!channel> & \"x\"\r\nBcc: other@example.org"
	m := &Message{Cluster: "c", Node: "a"}
	for range alertCount {
		m.Alerts = append(m.Alerts, alerts.Alert{Cause: name, Remedy: strings.Repeat(name, 5), Change: alerts.Began,
			Gravity: fs.Gravity{Severity: "critical"}})
	}
	return m
}

// call returns the request that a webhook gets.
func call(t *testing.T, format alerts.Format, m *Message) (got *http.Request, body string) {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		got, body = r, string(must.Get(io.ReadAll(r.Body)))
	}))
	to := &alerts.Receiver{Name: "n", Format: format, URL: fs.Secret(server.URL), Secret: "token"}
	must.Succeed(t, Send(t.Context(), to, m))
	server.Close()
	if got.Header.Get("Authorization") != "Bearer token" || got.Header.Get("Bcc") != "" {
		t.Errorf("the header is %v", got.Header)
	}
	return got, body
}

func TestNames_StayTextInEachFormat(t *testing.T) {
	r, body := call(t, alerts.Ntfy, oddMessage(30))
	title := must.Get(new(mime.WordDecoder).DecodeHeader(r.Header.Get("Title")))
	if !strings.Contains(title, "grüße") || len(body) > 4096 || !utf8.ValidString(body) || strings.Contains(body, "\nBcc") {
		t.Errorf("ntfy gets %q, and %q", title, body)
	}
	var slack slackBody
	_, body = call(t, alerts.Slack, oddMessage(1))
	must.Succeed(t, json.Unmarshal([]byte(body), &slack))
	if !strings.Contains(slack.Text, "&lt;!channel&gt; &amp;") || !strings.Contains(body, `"mrkdwn":false`) {
		t.Errorf("Slack gets %s", body)
	}
	var plain jsonBody
	_, body = call(t, alerts.JSON, oddMessage(1))
	must.Succeed(t, json.Unmarshal([]byte(body), &plain))
	if plain.Alerts[0].Cause != oddMessage(1).Alerts[0].Cause || !strings.Contains(plain.Text, "What to do") {
		t.Errorf("a webhook gets %s", body)
	}
	if r, body := call(t, alerts.Heartbeat, oddMessage(1)); r.Method != http.MethodGet || body != "" {
		t.Errorf("a heartbeat is %s %q", r.Method, body)
	}
}

func TestFailures_AreNoticedAndShowNoSecret(t *testing.T) {
	for name, handle := range map[string]http.HandlerFunc{
		"refuses":   func(w http.ResponseWriter, r *http.Request) { http.Error(w, r.RequestURI, http.StatusForbidden) },
		"redirects": func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/", http.StatusFound) },
		"hangs up":  func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"repeats the request": func(w http.ResponseWriter, r *http.Request) {
			conn, _, _ := http.NewResponseController(w).Hijack()
			must.Get(io.WriteString(conn, r.RequestURI+"\r\n"))
			must.Do(conn.Close())
		},
	} {
		server := httptest.NewServer(handle)
		to := &alerts.Receiver{Name: "n", Format: alerts.JSON, URL: fs.Secret(server.URL + "/hidden?key=hidden")}
		if err := Send(t.Context(), to, oddMessage(1)); err == nil || strings.Contains(describe(to, err)+to.Target(), "hidden") {
			t.Errorf("a server that %s: %v", name, err)
		}
		server.Close()
	}
}

func TestSilentMailServer_IsLeftWhenTheAttemptEnds(t *testing.T) {
	l := must.Get(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() {
		done <- Send(ctx, &alerts.Receiver{Name: "n", Format: alerts.Mail, From: "a@example.org", To: []string{"b@example.org"},
			Server: l.Addr().String(), Security: alerts.NoTLS}, oddMessage(1))
	}()
	defer must.Get(l.Accept()).Close()
	cancel()
	select {
	case err := <-done:
		if err == nil {
			t.Error("no error")
		}
	case <-time.After(sendTimeout - time.Second):
		t.Error("it hangs")
	}
}
