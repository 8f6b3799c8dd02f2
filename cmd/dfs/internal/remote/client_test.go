package remote

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/internal/config"
)

func TestFileCommands_AskTheNodesOfAddr(t *testing.T) {
	for args, want := range map[string][]string{
		"":                            {"127.0.0.1:7480"},
		"--addr a,b:7400":             {"a:7480", "b:7480"},
		"--addr a:7410 --http a:7481": {"a:7481"},
		"--addr a:7410":               nil,
	} {
		a, f, flags := &admin.Options{}, &config.Files{}, pflag.NewFlagSet("", pflag.ContinueOnError)
		a.Register(flags)
		f.Register(flags)
		if err := flags.Parse(strings.Fields(args)); err != nil {
			t.Fatal(err)
		}
		if got, err := HTTPAddrs(a, flags, f); !slices.Equal(got, want) || (err != nil) != (want == nil) {
			t.Errorf("%s: %q, %v", args, got, err)
		}
	}
}

func TestTimeout_SaysWhyTheNodeIsNotReady(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/readyz" {
			http.Error(w, "no quorum", http.StatusServiceUnavailable)
			return
		}
		<-r.Context().Done()
	}))
	defer node.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err := (&Client{HTTP: node.Client(), Base: node.URL, Timeout: time.Minute}).IsDir(ctx, "/")
	if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "no quorum") {
		t.Errorf("got %v", err)
	}
}
