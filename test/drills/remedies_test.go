package drills

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/harness"
	"dfs/test/must"
)

// backupGrace is the delay from which a backup is overdue.
const backupGrace = 10 * time.Minute

// A scene brings a finding about, follows its remedy, and ends with a healthy cluster.
type scene struct {
	name string
	play func(*site)
}

var scenesOfBothShapes = []scene{
	{"small-things", func(s *site) { s.pauseRepair(); s.mendReceiver(); s.replaceDisk() }},
	{"drain", (*site).drainInVain},
	{"dead-server", (*site).loseServer},
	{"cold-start", (*site).startCold},
}

var scenesWithAWitness = []scene{
	{"full-server", (*site).fillServer},
	{"full-witness", (*site).fillWitness},
}

func runRemedyDrills(t *testing.T) {
	run := func(shape string, newSite func(*testing.T) *site, scenes []scene) {
		for _, c := range scenes {
			t.Run("remedy_"+shape+"_"+c.name, func(t *testing.T) {
				t.Parallel()
				s := newSite(t)
				c.play(s)
				s.awaitHealthy()
				(&drill{site: s}).awaitWrite()
				s.files.stop()
				s.must("fsck")
				s.files.readAll()
			})
		}
	}
	run("three-servers", newThreeServers, append([]scene{{"backup", (*site).missBackup}}, scenesOfBothShapes...))
	run("four-servers", newSite, []scene{{"trash", (*site).fillTrash}})
	run("witness", newWitnessSite, slices.Concat(scenesOfBothShapes, scenesWithAWitness))
}

// newThreeServers gets its third replica by the first remedy.
func newThreeServers(t *testing.T) *site {
	s := newMachines(t, 3)
	for _, m := range s.machines {
		m.start()
	}
	s.await("all nodes have joined", passingMax, s.sortMachines)
	s.files = startFiles(s)
	s.follow("redundancy")
	s.awaitHealthy()
	s.await("the leader is known", passingMax, s.sortMachines)
	return s
}

func (s *site) awaitHealthy() {
	s.t.Helper()
	s.await("the cluster is healthy", passingMax, func() error { return asError(s.findings()) })
}

func (s *site) awaitFinding(name string) (f finding) {
	s.t.Helper()
	s.await(name+" is found", namingMax, func() error {
		list := s.findings()
		i := slices.IndexFunc(list, func(f finding) bool { return f.Name == name })
		if i < 0 {
			return fmt.Errorf("the findings are %+v", list)
		}
		f = list[i]
		return nil
	})
	return f
}

// follow gives the command of a remedy to a shell, as it is printed. Then the finding must end.
func (s *site) follow(name string) {
	s.t.Helper()
	f := s.awaitFinding(name)
	printed := regexp.MustCompile(`"dfs (` + strings.Join(f.Command[1:min(3, len(f.Command))], " ") + `[^"]*)"`).FindStringSubmatch(f.Remedy)
	if printed == nil {
		s.t.Fatalf("the remedy lacks its command: %+v", f)
	}
	s.logf("following %s", printed[0])
	words := harness.Run(s.t, "sh", "-c", `printf '%s\n' `+printed[1])
	s.must(strings.Split(strings.TrimSuffix(words, "\n"), "\n")...)
	s.await(name+" has ended", passingMax, func() error {
		return asError(slices.DeleteFunc(s.findings(), func(g finding) bool { return g.Name != name || g.Subject != f.Subject }))
	})
}

func (s *site) pauseRepair() {
	s.must("repair", "set", "--pause", "1h")
	s.follow("repair-paused")
}

func (s *site) missBackup() {
	argv := s.net.Within(client, []string{harness.Program(s.t, "dfs"), "backup", s.path("Ann's backups"), "--every", "2s",
		"--addr", allNodes, "--tls-dir", s.path("dfs-ca", "ops")})
	p := harness.Start(s.t, s.path("backup.log"), nil, argv...)
	s.await("the place is known", passingMax, func() error {
		if status, err := show[fs.Status](s, "status"); err != nil || len(status.Backups) == 0 {
			return fmt.Errorf("the status has none: %v", err)
		}
		return nil
	})
	p.Kill()
	s.idle(backupGrace)
	s.follow("backup-overdue")
}

func (s *site) mendReceiver() {
	addr := s.net.Address(client) + ":8080"
	s.must("alerts", "add", "chat", "http://"+addr)
	if s.dfs("alerts", "test").Code == 0 {
		s.t.Fatal("a test has succeeded without a server")
	}
	s.awaitFinding("receiver-fails")
	server := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})}
	go server.Serve(s.net.ListenTCP(client, addr)) // ends with the socket
	s.follow("receiver-fails")
}

// fillTrash writes and deletes a large file. The cluster needs a spare server; otherwise it purges
// the file from the trash by itself.
func (s *site) fillTrash() {
	harness.Shell(s.t, passingMax, s.files.dir, `dd if=/dev/urandom of=old bs=1M count=600 conv=fsync status=none; rm old`)
	m := s.machines[otherServer]
	s.idle(newsMax)
	nodes := must.Get(show[fs.Status](s, "status")).Nodes
	load := nodes[slices.IndexFunc(nodes, func(n fs.NodeStatus) bool { return string(n.ID) == m.name })].Load
	m.data.Take(int64(load.DiskFreeBytes - load.DiskTotalBytes*9/100))
	s.follow("disk-nearly-full")
}

func (s *site) replaceDisk() {
	m := s.machines[otherServer]
	m.stop()
	m.data.Pull()
	m.data.Replace()
	m.start()
	s.follow("disk-failed")
}

// drainInVain asks for a drain that cannot succeed, and then gets such a drain in another way.
func (s *site) drainInVain() {
	m := s.machines[otherServer]
	s.must("mkdir", "dfs:/scratch")
	s.must("policy", "set", "/scratch", "--replicas", "1")
	harness.Shell(s.t, passingMax, s.files.dir,
		`for i in $(seq 40); do dd if=/dev/urandom of=scratch/$i bs=256K count=1 conv=fsync status=none; done`)
	isRefused := func(because string) (err error) {
		for _, args := range [][]string{{"drain", m.name}, {"drain", m.name, "--background"}, {"replace", m.name}} {
			r := s.dfs(append([]string{"node"}, args...)...)
			if r.Code == 0 || strings.Contains(s.dfs("node", "ls").Out, "draining") {
				s.t.Fatalf("%q has changed something: %s%s", args, r.Out, r.Err)
			}
			if !strings.Contains(r.Err, because) {
				err = errors.New(r.Err)
			}
		}
		return err
	}
	s.await("too few servers", pollEvery, func() error { return isRefused("1 more server") })

	s.must("policy", "set", "/", "--replicas", "1")
	var ends []func()
	for _, other := range s.machines {
		if other != m && !other.isWitness {
			ends = append(ends, fill(other, other.data))
		}
	}
	s.await("the other servers are full", passingMax, func() error {
		if full := slices.DeleteFunc(s.findings(), func(f finding) bool { return f.Name != "disk-full" }); len(full) < len(ends) {
			return fmt.Errorf("only %v", full)
		}
		return nil
	})
	s.await("too little space", passingMax, func() error { return isRefused("lack at least") })
	for _, end := range ends {
		end()
	}
	s.await("the disks have space", passingMax, func() error {
		return asError(slices.DeleteFunc(s.findings(), func(f finding) bool { return f.Name == "redundancy" }))
	})
	s.must("node", "drain", m.name, "--background")
	s.must("policy", "set", "/", "--replicas", fmt.Sprint(s.servers()))
	s.follow("node-drained")
}

func (s *site) servers() int {
	return len(slices.DeleteFunc(slices.Clone(s.machines), func(m *machine) bool { return m.isWitness }))
}

func (s *site) loseServer() {
	lost := s.machines[otherServer]
	lost.stop()
	if f := s.awaitFinding("node-down"); !strings.Contains(f.Remedy, "add another one") {
		s.t.Fatalf("the remedy is %q", f.Remedy)
	}
	s.machines[otherServer] = newMachine(s, nodeNames[3])
	s.machines[otherServer].start()
	s.await("the new server has joined", passingMax, s.sortMachines)
	s.await("its copies are known", passingMax, func() error { return s.dfs("node", "ok-to-stop", lost.name, "--for-good").Failure() })
	s.follow("node-down")
}

// startCold cuts the power. One server stays off, and the other servers lack their data disks.
func (s *site) startCold() {
	var ends []func()
	for _, m := range s.machines {
		m.process.Kill()
		m.isEnabled = false
	}
	for i, m := range s.machines {
		if i != otherServer && !m.isWitness {
			ends = append(ends, pull(m, m.data))
		}
		if i != otherServer {
			m.start()
		}
	}
	if f := s.awaitFinding("writes-fail"); f.Severity != "critical" {
		s.t.Errorf("%+v", f)
	}
	for _, end := range ends {
		end()
	}
	s.machines[otherServer].start()
}

// fillServer fails writes, because a witness stands in only for a server that is away.
func (s *site) fillServer() {
	m := s.machines[otherServer]
	end := fill(m, m.data)
	s.awaitFinding("writes-fail")
	end()
}

// fillWitness writes more deleted data than the witness can hold, and then files that stay.
func (s *site) fillWitness() {
	w := s.machines[witness]
	w.stop()
	w.flags = []string{"--max-bytes", "160MiB"}
	w.start()
	s.awaitHealthy()
	s.machines[otherServer].stop()
	harness.Shell(s.t, 2*passingMax, s.files.dir, `for i in $(seq 30); do
		dd if=/dev/urandom of=job$i bs=1M count=8 conv=fsync status=none; rm -f job$((i - 1)); done; rm job30`)
	harness.Shell(s.t, 3*passingMax, s.files.dir, `i=0
		while dd if=/dev/urandom of=big$i bs=1M count=8 conv=fsync status=none; do i=$((i + 1)); done`)
	s.awaitFinding("writes-fail")
	s.machines[otherServer].start()
}
