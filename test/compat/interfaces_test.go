package compat

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"dfs/test/harness"
	"dfs/test/must"
)

func TestJSONFieldsMetricsAndRoutes_AreStillOffered(t *testing.T) {
	withNewestRelease(t, func(t *testing.T, r *harness.Release) {
		c := fill(t, r)
		c.old.Unmount()
		offered := c.interfaces(r.Program(t, "dfs"), r.Program(t, "dfsmount"))
		c.upgradeCold()
		c.check(c.Mount()) // some metrics and fields appear only after use
		now := c.interfaces(harness.Program(t, "dfs"), harness.Program(t, "dfsmount"))
		for _, line := range offered {
			if !slices.Contains(now, line) {
				t.Errorf("gone: %s", line)
			}
		}
	})
}

// requests prints the status of each kind of HTTP request. $URL is that of a node.
const requests = `
ask() { what=$1; shift; echo "HTTP $what: $(curl -s -o /dev/null -w '%{http_code}' "$@")"; }
for route in livez readyz v1/status v1/openapi.yaml; do ask $route $URL/$route; done
f=$URL/v1/fs/rest; echo text >"$WORK/text"
ask mkdir -X PUT "$f?mkdir"; ask put -T "$WORK/text" $f/a; ask replace -T "$WORK/text" $f/a
ask get $f/a; ask range -r 0-1 $f/a; ask head -I $f/a; ask list "$f?list"; ask if-match -T "$WORK/text" -H 'If-Match: "x"' $f/a
ask rename -X POST "$f/a?rename=/rest/b"; ask not-empty -X DELETE $f; ask delete -X DELETE $f/b; ask rmdir -X DELETE $f; ask missing $f
`

// interfaces returns a line for each JSON field, metric and HTTP status that the running nodes, and a
// version of dfs and dfsmount, offer.
func (c *cluster) interfaces(dfs, dfsmount string) (lines []string) {
	c.t.Helper()
	metrics := harness.FreeAddr(c.t)
	m := c.MountBy(dfsmount, nil, "--metrics", metrics)
	defer m.Unmount()
	m.Sh(stepTime, "head -c 1M /dev/urandom >probe; sync probe")
	node := c.Nodes[0].URL("")
	lines = strings.Split(c.sh(m, dfs, "URL="+node+requests), "\n")
	// A disk has this field only from its second probe on, ten seconds after its start.
	c.sh(m, dfs, "until $DFS node disk ls --json | grep -q SyncTime; do sleep 0.5; done")

	commands := []string{"status", "node ls", "mount ls", "raft status", "tx ls", "quota ls", "explain /data/large",
		"explain /data/small/3", "top --once --interval 1s", "lock ls", "snapshot ls", "policy ls", "account ls",
		"node disk ls", "fsck"}
	routes := []string{"/v1/status", "/v1/fs/data?list", "/v1/fs/missing", "/console/overview.json",
		"/console/snapshots.json", "/console/account.json"}
	for _, command := range commands { // exit code 1 only says that there are findings
		lines = append(lines, c.fields(command, c.sh(m, dfs, "flock probe $DFS "+command+" --json || test $? = 1"))...)
	}
	for _, route := range routes {
		lines = append(lines, c.fields(route, harness.Run(c.t, "curl", "-sS", node+route))...)
	}
	// The status of n1 has these fields, but not that of n3. Only /v1/status is sure to come from n1.
	lines = slices.DeleteFunc(lines, func(line string) bool {
		dependsOnNode := strings.Contains(line, ".Encrypted,") || strings.Contains(line, ".HasMetadata,")
		return dependsOnNode && !strings.Contains(line, "/v1/status")
	})
	scrape := func(who, url string) {
		for _, family := range metricFamily.FindAllStringSubmatch(harness.Run(c.t, "curl", "-fsS", url), -1) {
			lines = append(lines, "metric of a "+who+": "+family[1])
		}
	}
	for _, n := range c.Nodes {
		scrape("node", n.MetricsURL("/metrics"))
	}
	scrape("mount", "http://"+metrics+"/metrics")
	slices.Sort(lines)
	return slices.Compact(lines)
}

var (
	metricFamily = regexp.MustCompile(`(?m)^# TYPE (dfs\w+ \w+)$`)
	// identifier matches the keys of JSON objects that are data, not names of fields.
	identifier = regexp.MustCompile(`^(n\d|[0-9a-f-]{8,}|\d+)$`)
)

// fields returns the path and type of each field in a sequence of JSON values.
func (c *cluster) fields(source, text string) (lines []string) {
	c.t.Helper()
	var walk func(path string, value any)
	walk = func(path string, value any) {
		switch v := value.(type) {
		case nil:
		case map[string]any:
			for key, inner := range v {
				walk(path+"."+identifier.ReplaceAllString(key, "*"), inner)
			}
		case []any:
			for _, inner := range v {
				walk(path+"[]", inner)
			}
		default:
			lines = append(lines, fmt.Sprintf("JSON of %s: %s, a %T", source, path, v))
		}
	}
	for d := json.NewDecoder(strings.NewReader(text)); d.More(); {
		var value any
		must.Succeed(c.t, d.Decode(&value))
		walk("", value)
	}
	if len(lines) == 0 {
		c.t.Errorf("%s has printed no JSON field: %q", source, text)
	}
	return lines
}
