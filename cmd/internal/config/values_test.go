package config

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"dfs/fs"
)

func TestDuration_HasDaysAndWeeks(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"90min": 90 * time.Minute, "1y": 365 * day, "2 hours": 2 * time.Hour, "1 hour 30sec": 3630 * time.Second,
		"7d": 7 * day, "2w": 14 * day, "1.5d": 36 * time.Hour, "1w2d3h4m": 9*day + 184*time.Minute, "1d 12h": 36 * time.Hour,
		" 7 days ": 7 * day, "1 Week": 7 * day, "7D": 7 * day, "0d": 0, "0": 0, "90s": 90 * time.Second, "-1h": -time.Hour,
	} {
		if got, err := ParseDuration(text); got != want || err != nil {
			t.Errorf("%q: %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "7", "d", "1d2", "1d-1h", "-1d", "1,5d", "1..d", "1M", "300y", "7dx", "20000w", "106751d24h"} {
		if got, err := ParseDuration(text); err == nil {
			t.Errorf("%q: %v", text, got)
		}
	}
}

func TestDays_MayBeADuration(t *testing.T) {
	for text, want := range map[string]int{"30": 30, "030": 30, "30d": 30, "2w": 14, "48h": 2, "36h": 0, "x": 0} {
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		days := flags.Int("days", 0, "")
		AcceptTyped(flags)
		if err := flags.Set("days", text); *days != want || (err != nil) != (want == 0) {
			t.Errorf("%q: %d, %v", text, *days, err)
		}
	}
}

// typedNode returns the valid options of a node from one of the three sources.
func typedNode(t *testing.T, source string, options map[string]string) *Node {
	t.Helper()
	var args, env []string
	file := "\ufeff"
	for name, value := range options {
		args, env = append(args, "--"+name+"="+value), append(env, EnvName(name)+"="+value+"\r")
		file += name + ": " + value + "\r\n"
	}
	switch source {
	case "flags":
		env = nil
	case "environment":
		args = nil
	case "file":
		path := filepath.Join(t.TempDir(), "node.yaml")
		if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
			t.Fatal(err)
		}
		args, env = []string{"--config", path}, nil
	}
	n, flags := &Node{}, pflag.NewFlagSet("", pflag.ContinueOnError)
	n.Register(flags)
	AcceptTyped(flags)
	if err := flags.Parse(args); err != nil {
		t.Fatal(err)
	}
	if err := Load(flags, env); err != nil {
		t.Fatal(err)
	}
	n.NoteGiven(flags)
	if err := n.Validate(); err != nil {
		t.Fatal(err)
	}
	return n
}

func TestOptions_AreReadAsTypedFromEachSource(t *testing.T) {
	for _, source := range []string{"flags", "environment", "file"} {
		n := typedNode(t, source, map[string]string{"bootstrap-expect": "01", "scrub-interval": "2w", "code-after": "7d",
			"compress": "Yes", "insecure": "off", "no-read-lease": "on", "metadata": "off", "http": "no", "code": "false",
			"store": "/a/, /b , /c d", "zone": "no"})
		if n.ScrubInterval != 14*day || n.CodeAfter != 7*day || !n.Compress || n.Insecure || !n.NoReadLease ||
			n.Metadata != fs.MetadataNo || n.HTTP != "off" || n.Zone != "no" || !slices.Equal(n.Stores, []string{"/a", "/b", "/c d"}) {
			t.Errorf("%s: %+v", source, n)
		}
	}
	if n := typedNode(t, "flags", map[string]string{"store": "/a ,/b"}); n.Stores[0] != "/a " {
		t.Errorf("another disk is used: %q", n.Stores)
	}
}

func TestNode_WarnsOfOptionsThatItsClusterOverrides(t *testing.T) {
	cluster := Formed{Replicas: 2, MinReplicas: 1, SessionTimeout: time.Minute}
	for _, same := range []map[string]string{nil, {"replicas": "2", "min-replicas": "1", "session-timeout": "60s"}} {
		if got := typedNode(t, "flags", same).WithoutEffect(cluster); got != nil {
			t.Errorf("%v: %q", same, got)
		}
	}
	n := typedNode(t, "environment", map[string]string{"replicas": "3", "min-replicas": "2", "session-timeout": "10s"})
	got := n.WithoutEffect(cluster)
	if len(got) != 3 || !strings.Contains(got[0], `formed with 2, not 3`) || !strings.Contains(got[0], "policy set / --replicas 3") {
		t.Errorf("%q", got)
	}
}
