package doctor

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"dfs/cluster"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/survey"
	"dfs/cmd/internal/version"
	"dfs/fs"
	"dfs/fs/textfile"
	"dfs/raftmeta/metarpc"
)

const bundleLong = `Collects information for a bug report in a tar.gz file:

    version.txt      the version of this program
    nodes/           the cluster, Raft and the last transactions according to each node
    doctor.txt       the findings of "dfs doctor"
    machine.json     what "dfs doctor" knows about this machine
    metrics-N.txt    the metrics of the nodes and mounts in --metrics
    config-N.yaml    the configuration files in --node-config
    log-N.txt        the last MiB of each log file in --log
    errors.txt       what could not be collected

Check the file before you pass it on. It contains the names of nodes, hosts and mount points, and
names of files in transactions and logs, but no file data. In configuration files, the values of
options for keys, tokens, secrets and passwords are replaced.

There are no goroutine dumps in the file. "dfs debug profile" gets them.`

const (
	logTailBytes   = 1 << 20
	metricsBytes   = 8 << 20
	transactionMax = 1000
)

// bundle holds the options of "dfs debug bundle".
type bundle struct {
	metrics []string
	configs []string
	logs    []string
	dir     string
}

// DebugCommand returns the command "dfs debug".
func DebugCommand(a *admin.Options) *cobra.Command {
	return admin.ParentCommand(&cobra.Command{
		Use:   "debug",
		Short: "Collect information for a bug report",
	}, bundleCommand(a), profileCommand(a))
}

func bundleCommand(a *admin.Options) *cobra.Command {
	b := &bundle{}
	cmd := &cobra.Command{
		Use:   "bundle FILE",
		Short: "Collect status, metrics, configuration and logs in a tar.gz file",
		Long:  bundleLong,
		Example: "  dfs debug bundle dfs.tar.gz\n  dfs debug bundle - --log /var/log/dfs/MOUNT.log --node-config " +
			"/etc/dfs/dfsnode.yaml > dfs.tar.gz",
		Args: cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if args[0] == "-" && output.WantsJSON(cmd) {
				return admin.UsageError("standard output cannot have both the bundle and JSON; leave out --json")
			}
			if err := bundleInto(cmd.Context(), a, b, args[0], cmd.OutOrStdout()); err != nil {
				return err
			}
			return output.Show(cmd, struct{ File string }{args[0]}, nil)
		},
	}
	cmd.Flags().StringSliceVar(&b.metrics, "metrics", []string{"127.0.0.1:7490"},
		"metrics addresses of nodes and mounts, comma-separated")
	cmd.Flags().StringSliceVar(&b.configs, "node-config", nil, "configuration files, comma-separated")
	cmd.Flags().StringSliceVar(&b.logs, "log", nil, "log files, comma-separated; the last MiB of each is taken")
	cmd.Flags().StringVar(&b.dir, "dir", config.DefaultDir(),
		"data directory of the node on this machine, for the findings of the doctor")
	return output.PrintsJSON[struct{ File string }](cmd)
}

func bundleInto(ctx context.Context, a *admin.Options, b *bundle, path string, stdout io.Writer) error {
	return writeNew(path, stdout, func(w io.Writer) error { return writeBundle(ctx, a, b, w) })
}

// writeNew writes to a new file, or to stdout if path is "-". It removes the file after an error.
func writeNew(path string, stdout io.Writer, write func(io.Writer) error) (err error) {
	if path == "-" {
		return write(stdout)
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("%w; choose another file", err)
	}
	defer func() {
		if err = errors.Join(err, f.Close()); err != nil {
			err = errors.Join(err, os.Remove(path))
		}
	}()
	return write(f)
}

func writeBundle(ctx context.Context, a *admin.Options, b *bundle, w io.Writer) error {
	zipped := gzip.NewWriter(w)
	p := &packer{tar: tar.NewWriter(zipped), now: time.Now()}
	p.add("version.txt", []byte(version.String()+"\n"))
	packCluster(ctx, a, b, p)
	packMetrics(ctx, a, b, p)
	for i, path := range b.configs {
		data, err := redactedConfig(path)
		p.addOr(fmt.Sprintf("config-%d.yaml", i), data, err)
	}
	for i, path := range b.logs {
		data, err := tail(path, logTailBytes)
		p.addOr(fmt.Sprintf("log-%d.txt", i), data, err)
	}
	p.add("errors.txt", []byte(strings.Join(p.problems, "\n")+"\n"))
	return errors.Join(p.err, p.tar.Close(), zipped.Close())
}

// packer writes the files of a bundle. err is the first error of writing. problems lists what could
// not be collected, which is no error.
type packer struct {
	tar      *tar.Writer
	now      time.Time
	problems []string
	err      error
}

func (p *packer) add(name string, data []byte) {
	if p.err != nil {
		return
	}
	header := &tar.Header{Name: "dfs-bundle/" + name, Mode: 0o600, Size: int64(len(data)), ModTime: p.now}
	if p.err = p.tar.WriteHeader(header); p.err == nil {
		_, p.err = p.tar.Write(data)
	}
}

func (p *packer) addOr(name string, data []byte, err error) {
	if err != nil {
		p.problems = append(p.problems, fmt.Sprintf("%s: %v", name, err))
		return
	}
	p.add(name, data)
}

func (p *packer) addJSON(name string, v any, err error) {
	var data []byte
	if err == nil {
		data, err = json.MarshalIndent(v, "", "  ")
	}
	p.addOr(name, data, err)
}

// packCluster adds the status according to each member.
func packCluster(ctx context.Context, a *admin.Options, b *bundle, p *packer) {
	x, err := examine(ctx, a, b.dir)
	if err != nil {
		p.problems = append(p.problems, fmt.Sprintf("doctor: %v", err))
		return
	}
	findings := &strings.Builder{}
	for _, f := range diagnose(x) {
		findings.WriteString(f.String())
	}
	p.add("doctor.txt", []byte(findings.String()))
	p.addJSON("machine.json", x.Machine, nil)
	if x.Unreachable != nil {
		p.problems = append(p.problems, fmt.Sprintf("cluster: %v", x.Unreachable))
		return
	}
	err = a.Connect(ctx, func(ctx context.Context, c *metarpc.Client) error {
		for i := range x.Nodes {
			n := &x.Nodes[i]
			p.addJSON(fmt.Sprintf("nodes/%s/status.json", n.ID), n.Status, n.Err)
			if n.Err == nil {
				packNode(ctx, c.Admin(n.Addr), n.ID, p)
			}
		}
		return nil
	})
	if err != nil {
		p.problems = append(p.problems, fmt.Sprintf("cluster: %v", err))
	}
}

// packNode adds details of one node. It uses at most half of the remaining time, because the other
// nodes follow.
func packNode(ctx context.Context, node fs.Admin, id fs.NodeID, p *packer) {
	ctx, cancel := survey.Half(ctx)
	defer cancel()
	raft, err := node.Raft(ctx)
	p.addJSON(fmt.Sprintf("nodes/%s/raft.json", id), raft, err)
	txs, err := node.Transactions(ctx, transactionMax)
	p.addJSON(fmt.Sprintf("nodes/%s/transactions.json", id), txs, err)
}

func packMetrics(ctx context.Context, a *admin.Options, b *bundle, p *packer) {
	credentials, err := a.TLS.Open(a.ReportRole(), nil)
	if err != nil {
		p.problems = append(p.problems, fmt.Sprintf("metrics: %v", err))
		return
	}
	if credentials != nil {
		defer func() { _ = credentials.Close() }() // Close only stops watching the files
	}
	client := a.GuardHTTP(cluster.HTTPClient(a.Insecure, credentials))
	defer client.CloseIdleConnections()
	for i, addr := range b.metrics {
		data, err := scrapeEither(ctx, a, client, addr, credentials != nil)
		p.addOr(fmt.Sprintf("metrics-%d.txt", i), data, err)
	}
}

// scrapeEither reads metrics over HTTPS, or over HTTP if the port does not use TLS. In a cluster
// with TLS, the metrics ports of mounts are plaintext, because they are only for their own machine.
func scrapeEither(ctx context.Context, a *admin.Options, client *http.Client, addr string, secure bool) ([]byte, error) {
	if secure {
		data, err := scrape(ctx, a, client, "https://"+addr+"/metrics")
		if !cluster.OffersPlain(err) {
			return data, err
		}
	}
	return scrape(ctx, a, client, "http://"+addr+"/metrics")
}

func scrape(ctx context.Context, a *admin.Options, client *http.Client, url string) (data []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, resp.Body.Close()) }()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("GET %s: %s", url, resp.Status)
	}
	return io.ReadAll(io.LimitReader(resp.Body, metricsBytes))
}

// secretWords are parts of the names of options with secret values.
var secretWords = []string{"key", "token", "secret", "password", "credential"}

// redactedConfig returns a configuration file without secrets. It refuses files that it cannot
// parse, and files with YAML aliases, where a secret could be in another place than its option.
func redactedConfig(path string) ([]byte, error) {
	data, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	var doc yaml.Node
	if err := yaml.Unmarshal(data, &doc); err != nil {
		return nil, fmt.Errorf("%s is not valid YAML and was left out", path)
	}
	if hasAlias(&doc) {
		return nil, fmt.Errorf("%s has YAML aliases, which could hide a secret, and was left out", path)
	}
	redact(&doc)
	out := &bytes.Buffer{}
	output.Printf(out, "# %s\n", path)
	if len(doc.Content) > 0 {
		if err := yaml.NewEncoder(out).Encode(&doc); err != nil {
			return nil, err
		}
	}
	return out.Bytes(), nil
}

// redact replaces the values of secret options at any depth. It also removes all comments, which
// may contain secrets.
func redact(n *yaml.Node) {
	n.HeadComment, n.LineComment, n.FootComment = "", "", ""
	for i, c := range n.Content {
		if n.Kind == yaml.MappingNode && i%2 == 1 && secret(n.Content[i-1].Value) {
			*c = yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: "REDACTED"}
			continue
		}
		redact(c)
	}
}

func hasAlias(n *yaml.Node) bool {
	return n.Kind == yaml.AliasNode || slices.ContainsFunc(n.Content, hasAlias)
}

func secret(option string) bool {
	for _, word := range secretWords {
		if strings.Contains(strings.ToLower(option), word) {
			return true
		}
	}
	return false
}

// tail returns the last whole lines of a file, at most limit bytes.
func tail(path string, limit int64) (data []byte, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return nil, err
	}
	from := max(0, size-limit)
	if data, err = io.ReadAll(io.NewSectionReader(f, from, size-from)); err != nil || from == 0 {
		return data, err
	}
	if i := bytes.IndexByte(data, '\n'); i >= 0 {
		data = data[i+1:]
	}
	return data, nil
}
