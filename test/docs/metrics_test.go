package docs

import (
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"

	"dfs/cmd/dfsmount/fusemetrics"
	"dfs/cmd/dfsmount/mount"
	"dfs/fs/fusefs"
	"dfs/test/harness"
	"dfs/test/must"
)

var (
	declaredMetric = regexp.MustCompile(`"(dfs_[a-z_]+)"`)
	// scrapedMetric matches the name, help, type and first labels of a metric in Prometheus's text format.
	scrapedMetric = regexp.MustCompile(`(?m)^# HELP (dfs_\w+) (.*)\n# TYPE \w+ (\w+)\n\w+(\{.*\})?`)
	labelName     = regexp.MustCompile(`(\w+)="`)
)

// declaredMetrics returns the names of the metrics in the sources of the programs. A scrape alone would
// miss a metric that has no series yet.
func declaredMetrics(t *testing.T) (names []string) {
	t.Helper()
	sources := os.DirFS(root)
	err := fs.WalkDir(sources, "cmd", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return err
		}
		data, err := fs.ReadFile(sources, name)
		for _, m := range declaredMetric.FindAllSubmatch(data, -1) {
			names = append(names, string(m[1]))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// addRows adds a row of the table for each metric in a scrape, by its name.
func addRows(rows map[string]string, scrape string) {
	for _, m := range scrapedMetric.FindAllStringSubmatch(scrape, -1) {
		var labels []string
		for _, label := range labelName.FindAllStringSubmatch(m[4], -1) {
			if label[1] != "le" {
				labels = append(labels, label[1])
			}
		}
		rows[m[1]] = fmt.Sprintf("| `%s` | %s | %s | %s |\n", m[1], m[3], strings.Join(labels, ", "), cell(m[2]))
	}
}

func metricTable(title string, rows map[string]string) string {
	table := "\n## " + title + "\n\n| Metric | Type | Labels | Meaning |\n|---|---|---|---|\n"
	for _, name := range slices.Sorted(maps.Keys(rows)) {
		table += rows[name]
	}
	return table
}

// request returns the body of the response, whatever its status is.
func request(t *testing.T, method, url, body string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Minute}
	resp, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func TestReference_OfMetricsIsCurrent(t *testing.T) {
	ofMount, ofNode := map[string]string{}, map[string]string{}
	stats := fusefs.Stats{Ops: []fusefs.OpStat{{Buckets: make([]uint64, len(fusefs.LatencyBounds()))}}}
	registry := fusemetrics.NewRegistry("", func() fusefs.Stats { return stats })
	fusemetrics.RegisterCertificate(registry, new(mount.Client).CertificateEnds)
	scrape := httptest.NewRecorder()
	promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(scrape, httptest.NewRequest(http.MethodGet, "/", nil))
	addRows(ofMount, scrape.Body.String())

	declared := declaredMetrics(t)
	c := harness.StartCluster(t, 2)
	must.Eventually(t, time.Minute, func() error {
		for _, n := range c.Nodes {
			// Counters with labels appear when they have counted something.
			request(t, http.MethodPut, n.URL("/v1/fs/file"), strings.Repeat("x", 100_000))
			request(t, http.MethodGet, n.URL("/v1/fs/none"), "")
			addRows(ofNode, request(t, http.MethodGet, n.MetricsURL("/metrics"), ""))
		}
		for _, name := range declared {
			if ofNode[name] == "" && ofMount[name] == "" {
				return fmt.Errorf("no scrape has the metric %s; make this test cause what it counts", name)
			}
		}
		return nil
	})
	wantPage(t, "Metrics", "[Monitoring](../monitoring.md#metrics-and-alerts) says how to scrape them. Both programs also "+
		"have the usual `go_` and\n`process_` metrics.\n"+metricTable("dfsnode", ofNode)+metricTable("dfsmount", ofMount))
}
