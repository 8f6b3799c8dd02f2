package main

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/dustin/go-humanize"

	"dfs/cmd/dfsmount/mount"
	"dfs/cmd/internal/version"
)

// statusFiles returns the files in the mount's directory .dfs. Their content needs no access to the
// cluster.
func (m *mounter) statusFiles(client *mount.Client) map[string]func() string {
	start, beganReadOnly := time.Now(), client.FS.ReadOnly()
	return map[string]func() string{
		"version": func() string { return version.String() + "\n" },
		"config":  m.describeConfig,
		"status": func() string {
			return m.describeStatus(client, start) + m.describeReadOnly(client, beganReadOnly) + m.describeCrashes() +
				describeRescues(client.FS) + describeDelivery(client.FS.SavedStatus())
		},
		"nodes": func() string { return describeNodes(client) },
	}
}

// describeConfig lists the mount's options. None of them is secret.
func (m *mounter) describeConfig() string {
	out := &strings.Builder{}
	for _, o := range []struct {
		name  string
		value any
	}{
		{"nodes", m.Hosts}, {"directory", m.Dir}, {"read-only", m.ReadOnly || m.fuse.readOnly},
		{"allow-other", m.fuse.allowOther},
		{"zone", m.Zone}, {"write-policy", m.WritePolicy}, {"read-policy", m.ReadPolicy},
		{"dirty-max", m.DirtyMax.String()}, {"inline-max", m.InlineMax.String()},
		{"cache-memory", m.CacheMemory.String()}, {"cache-metadata", m.CacheMetadata.String()},
		{"flush-age", m.FlushAge}, {"connect-timeout", m.ConnectTimeout}, {"op-timeout", m.OpTimeout},
		{"hard", m.Hard}, {"rescue-dir", m.RescueDir},
		{"insecure", m.Insecure}, {"metrics", m.Metrics}, {"log-level", m.Log.Level}, {"log-format", m.Log.Format},
	} {
		fmt.Fprintf(out, "%s: %v\n", o.name, o.value)
	}
	return out.String()
}

func (m *mounter) describeStatus(client *mount.Client, start time.Time) string {
	since, silent := client.FS.SinceContact()
	cluster := "answers"
	if m.Hard {
		cluster = cmp.Or(describeOutage(client.FS), cluster)
	} else if silent {
		cluster = "DOES NOT ANSWER: system calls fail after op-timeout; run dfs doctor to find out why"
	}
	if client.FS.Refused() {
		cluster = "REFUSES THE CERTIFICATE: system calls fail with EACCES"
	}
	space := "enough"
	if client.FS.Limited() {
		space = "reserved in the cluster before each write: there are quotas or policies, or little space is left"
	}
	return fmt.Sprintf("cluster: %s\nlast answer: %s ago\nspace for writes: %s\ndisk cache: %s\ncertificate: %s\n"+
		"mounted from: %s\nprocess: %d\nup: %s\n", cluster, since.Round(time.Millisecond), space,
		m.describeCache(client), client.Certificate(), client.Source, os.Getpid(), time.Since(start).Round(time.Second))
}

// describeReadOnly says why the mount is read-only, if it is.
func (m *mounter) describeReadOnly(client *mount.Client, beganReadOnly bool) string {
	switch {
	case m.ReadOnly || m.fuse.readOnly:
		return "read-only: by an option of this mount\n"
	case client.FS.IsHalted():
		return "read-only: the unsynced work has crashed the worker again and again; mount again to write\n"
	case client.FS.ReadOnly():
		return "read-only: the cluster is a mirror (see dfs status), or the certificate allows no changes\n"
	case beganReadOnly: // the kernel keeps that option
		return "read-only: the cluster allowed no changes when this mount began; mount again to write\n"
	}
	return ""
}

func (m *mounter) describeCache(client *mount.Client) string {
	if m.CacheDir == "" {
		return "none (see --cache-dir)"
	}
	hits, misses, bytes := client.DiskCache()
	return fmt.Sprintf("%s of %s in %s; it has answered %d of %d reads",
		humanize.IBytes(uint64(bytes)), &m.CacheSize, m.CacheDir, hits, hits+misses)
}

// describeNodes lists the nodes as of the leader's last message.
func describeNodes(client *mount.Client) string {
	out := &strings.Builder{}
	t := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(t, "NODE\tADDRESS\tZONE\tSTATE\tFREE\tSIZE")
	for _, n := range client.FS.Nodes() {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\n", n.ID, n.Addr, n.Zone, n.State, humanize.IBytes(n.Load.DiskFreeBytes),
			humanize.IBytes(n.Load.DiskTotalBytes))
	}
	_ = t.Flush() // a strings.Builder does not fail
	return out.String()
}
