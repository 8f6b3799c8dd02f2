package drills

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/harness"
	"dfs/test/must"
)

const (
	// client is the host of the mount and the operator.
	client    = "client"
	pollEvery = 2 * time.Second
)

var nodeNames = []string{"n1", "n2", "n3", "n4"}

// allNodes is the value of --join and --addr.
var allNodes = strings.Join(nodeNames, domain+",") + domain

// site is a healthy cluster with TLS and two replicas, into which a mount writes. Only the goroutine of
// the test uses it.
type site struct {
	t        *testing.T
	dir      string
	net      *harness.Fabric
	machines []*machine // at first in this order: the leader, two voters, and a node without a vote
	files    *files
	lastSeen string // the findings that were logged last
}

// newMachines returns a site in which no node runs yet.
func newMachines(t *testing.T, count int) *site {
	harness.NeedFUSE(t)
	s := &site{t: t, dir: harness.LogDir(t), net: harness.NewFabric(t)}
	harness.Shell(t, time.Minute, s.dir, fmt.Sprintf(`dfs=%q; $dfs ca init
		for n in %s; do $dfs ca issue --role node --name $n --host $n%s; done
		$dfs ca issue --role admin --name ops; $dfs ca issue --role mount --name files --out dfs-ca/ops`,
		harness.Program(t, "dfs"), strings.Join(nodeNames, " "), domain))
	s.serveNames(client)
	for _, name := range nodeNames[:count] {
		s.machines = append(s.machines, newMachine(s, name))
	}
	return s
}

func newSite(t *testing.T) *site { return newMachines(t, len(nodeNames)).form() }

// form starts four nodes and the writer.
func (s *site) form() *site {
	for _, m := range s.machines[:3] {
		m.start()
	}
	s.await("the cluster is formed", passingMax, func() error { return s.dfs("accept", "redundancy", "replicas").Failure() })
	s.machines[3].start()
	s.await("all nodes have joined", passingMax, s.sortMachines)
	if !s.machines[0].process.Logged("memory=1.0GiB") {
		s.t.Error("the node has not taken two thirds of the limit of its cgroup")
	}
	s.files = startFiles(s)
	s.await("the new cluster is healthy", passingMax, func() error { return asError(s.findings()) })
	s.await("the leader is known", passingMax, s.sortMachines)
	return s
}

func (s *site) sortMachines() error {
	status, err := show[fs.Status](s, "status")
	if err != nil {
		return err
	}
	ranks := map[string]int{}
	for _, n := range status.Nodes {
		switch {
		case !n.Storing || n.State != fs.NodeAlive:
		case n.ID == status.Leader:
			ranks[string(n.ID)] = 0
		case n.Voter:
			ranks[string(n.ID)] = 1
		default:
			ranks[string(n.ID)] = 2
		}
	}
	if !status.Quorum || len(ranks) < len(s.machines) {
		return fmt.Errorf("the status is %+v", status)
	}
	slices.SortStableFunc(s.machines, func(a, b *machine) int { return ranks[a.name] - ranks[b.name] })
	return nil
}

// isMember looks for a node in the output of "dfs node ls --json".
func isMember(list, name string) bool {
	var nodes []fs.NodeStatus
	must.Do(json.Unmarshal([]byte(list), &nodes))
	return slices.ContainsFunc(nodes, func(n fs.NodeStatus) bool { return string(n.ID) == name && n.Member })
}

func (s *site) path(names ...string) string { return filepath.Join(s.dir, filepath.Join(names...)) }

func (s *site) logf(format string, args ...any) {
	s.t.Log(time.Now().Format(time.TimeOnly), strings.TrimSpace(fmt.Sprintf(format, args...)))
}

func (s *site) dfs(args ...string) harness.Result {
	argv := s.net.Within(client, append([]string{harness.Program(s.t, "dfs")}, args...))
	if args[0] == "doctor" {
		argv = harness.WithoutMounts(argv)
	}
	env := []string{"DFS_ADDR=" + allNodes, "DFS_TLS_DIR=" + s.path("dfs-ca", "ops")}
	return harness.Command{Argv: argv, Env: env, Timeout: passingMax + namingMax}.Exec()
}

func (s *site) must(args ...string) {
	s.t.Helper()
	if err := s.dfs(args...).Failure(); err != nil {
		s.t.Fatalf("dfs %s: %v", strings.Join(args, " "), err)
	}
}

// show returns what a command prints with --json.
func show[T fs.Status | fs.Explanation](s *site, args ...string) (value T, err error) {
	r := s.dfs(append(args, "--json")...)
	if err := json.Unmarshal([]byte(r.Out), &value); err != nil {
		return value, fmt.Errorf("%w: %s", err, r.Err)
	}
	return value, nil
}

func (s *site) findings() (list []finding) {
	r := s.dfs("doctor", "--json", "--dir", s.path("no-node"))
	if err := json.Unmarshal([]byte(r.Out), &list); err != nil {
		s.t.Fatalf("dfs doctor: %v: %v", err, r.Failure())
	}
	var seen []string
	for _, f := range list {
		seen = append(seen, strings.TrimSpace(f.Name+" "+f.node()))
	}
	if text := strings.Join(seen, ", "); text != s.lastSeen {
		s.lastSeen = text
		s.logf("    findings: %s", text)
	}
	return list
}

// await ends the test unless a check that begins within limit succeeds.
func (s *site) await(what string, limit time.Duration, check func() error) {
	s.t.Helper()
	var err error
	for began := time.Now(); time.Since(began) <= limit; s.idle(pollEvery) {
		if err = check(); err == nil {
			s.logf("%s after %v", what, time.Since(began).Round(time.Second))
			return
		}
	}
	s.t.Fatalf("not within %v: %s: %v", limit, what, err)
}

// idle lets time pass, and plays systemd meanwhile.
func (s *site) idle(length time.Duration) {
	for began := time.Now(); time.Since(began) < length; time.Sleep(pollEvery / 4) {
		for _, m := range s.machines {
			m.supervise()
		}
	}
}

// hide moves files away, and returns the function that brings them back.
func (s *site) hide(paths ...string) (show func()) {
	for _, path := range paths {
		must.Succeed(s.t, os.Rename(path, path+".hidden"))
	}
	return func() {
		for _, path := range paths {
			must.Succeed(s.t, os.Rename(path+".hidden", path))
		}
	}
}
