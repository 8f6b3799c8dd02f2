package mounts

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/test/e2e/internal/agent"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
)

// postgresPrograms returns the directory with the programs of Debian's PostgreSQL, or "".
func postgresPrograms() string {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/pgbench") // the pattern is valid
	if len(found) == 0 {
		return ""
	}
	return filepath.Dir(found[len(found)-1])
}

const pgbenchClients = 2

// postgresSetup is the name of a database's directory, and the options of its server.
type postgresSetup struct {
	name    string
	options []string
}

var (
	usualPostgres = postgresSetup{name: "usual"}
	// With little memory and a short log, it reads and writes its tables and makes checkpoints all
	// the time.
	tinyPostgres = postgresSetup{"tiny", []string{"--shared_buffers=256kB", "--max_wal_size=8MB", "--min_wal_size=4MB"}}
)

// postgres runs pgbench on a database in mount a. Its clients disconnect after each step.
type postgres struct {
	postgresSetup

	*proof
	runner   *runner
	local    string // directory for the socket and the log of pgbench
	server   *harness.Process
	broken   bool
	verified int64 // the number of takeovers that had ended before the last verification

	// The table of all transactions has at least committed rows, and at most unknown more.
	committed, unknown int
}

func (s postgresSetup) create(p *proof, r *runner) activity {
	if postgresPrograms() == "" || os.Geteuid() != 0 {
		p.t.Fatal("-takeover.postgres needs Debian's package postgresql, and root to run it as another user")
	}
	g := &postgres{postgresSetup: s, proof: p, runner: r, local: filepath.Join(p.cluster.Dir, s.name)}
	harness.Run(p.t, "chmod", "o+x", p.cluster.Dir, filepath.Dir(p.cluster.Dir))
	harness.Run(p.t, "install", "-d", "-o", "nobody", g.local, p.a.path(s.name))
	check := func(err error) {
		p.t.Helper()
		if err != nil {
			p.t.Fatal(err)
		}
	}
	check(g.run("initdb", "--no-sync", "--data-checksums", "--wal-segsize=1", "--no-locale", "--auth=trust").Failure())
	p.a.sync()
	check(g.start())
	check(g.run("pgbench", "--initialize", "--quiet").Failure())
	return g
}

// command returns the command line of a program of PostgreSQL. The server ends with the test.
func (g *postgres) command(program string, args ...string) []string {
	return slices.Concat([]string{"setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups", "--pdeathsig=QUIT",
		"env", "--chdir=" + g.local, "PGHOST=" + g.local, "PGDATABASE=postgres", "PGDATA=" + g.a.path(g.name),
		filepath.Join(postgresPrograms(), program)}, args)
}

func (g *postgres) run(program string, args ...string) harness.Result {
	return harness.Command{Argv: g.command(program, args...), Timeout: 3 * agent.WaitMax}.Exec()
}

func (g *postgres) start() error {
	argv := g.command("postgres", "-k", g.local, "--listen_addresses=", "--checkpoint_warning=0", "--log_checkpoints=off",
		"--max_connections=10", "--restart_after_crash=off")
	g.server = g.cluster.StartProgram("postgres-"+g.name, append(argv, g.options...)...)
	g.t.Cleanup(func() { _ = g.stop() }) // before the harness kills it, which would leave its shared memory
	for deadline := time.Now().Add(3 * agent.WaitMax); g.run("pg_isready").Code != 0; time.Sleep(5 * stepPause) {
		if !g.server.Alive() {
			return fmt.Errorf("the server has not started:\n%s", g.server.Tail(6))
		}
		if time.Now().After(deadline) {
			return breachf("the start of the server hangs:\n%s", g.server.Tail(6))
		}
	}
	return nil
}

// stop ends the server without a checkpoint, so that the next one recovers from the log.
func (g *postgres) stop() error {
	if !g.server.Alive() {
		return nil
	}
	_ = syscall.Kill(g.server.PID(), syscall.SIGQUIT) // fails if it has just ended
	for deadline := time.Now().Add(agent.WaitMax); g.server.Alive(); time.Sleep(stepPause) {
		if time.Now().After(deadline) {
			return breachf("the server does not end:\n%s", g.server.Tail(6))
		}
	}
	return nil
}

// step restarts the server only after it has returned an error, as an operator would.
func (g *postgres) step() (err error) {
	defer func() { g.broken = err != nil }()
	if g.broken {
		if err := errors.Join(g.stop(), g.start()); err != nil {
			return err
		}
	}
	ended := g.ended.Load()
	if err := g.bench(); err != nil || g.verified == ended {
		return err
	}
	if err := g.verify(); err != nil {
		return err
	}
	g.verified = ended
	return nil
}

var pgbenchProcessed = regexp.MustCompile(`actually processed: (\d+)`)

// bench runs some transactions. pgbench counts those that have committed also if it fails.
func (g *postgres) bench() error {
	r := g.run("pgbench", "--no-vacuum", fmt.Sprint("--client=", pgbenchClients), "--transactions=25", "--log")
	if m := pgbenchProcessed.FindStringSubmatch(r.Out); m != nil {
		n, _ := strconv.Atoi(m[1]) // digits
		g.committed += n
	}
	if r.Hung {
		return breach{r.Failure()}
	}
	if r.Code != 0 {
		g.unknown += pgbenchClients
	}
	r.Out = "" // the statistics would hide the error
	return errors.Join(r.Failure(), g.readLatencies())
}

// readLatencies reads and removes the logs of pgbench.
func (g *postgres) readLatencies() error {
	logs, _ := filepath.Glob(g.local + "/pgbench_log.*") // the pattern is valid
	for _, name := range logs {
		text, err := os.ReadFile(name)
		if err := errors.Join(err, os.Remove(name)); err != nil {
			return breach{err}
		}
		for line := range strings.Lines(string(text)) {
			var client, number, microseconds int64
			if _, err := fmt.Sscan(line, &client, &number, &microseconds); err == nil {
				g.runner.paused(time.Duration(microseconds) * time.Microsecond)
			}
		}
	}
	return nil
}

// verify checks that all committed transactions are there, and that each is complete. It begins with
// a checkpoint, in which the server learns of lost writes to files that it has closed.
func (g *postgres) verify() error {
	r := g.run("psql", "-XAtq", "-F", " ", "-v", "ON_ERROR_STOP=1", "-c", "checkpoint", "-c", `select count(*), sum(delta),
		(select sum(abalance) from pgbench_accounts), (select sum(tbalance) from pgbench_tellers),
		(select sum(bbalance) from pgbench_branches), (select count(*) from pgbench_accounts) from pgbench_history`)
	if err := r.Failure(); err != nil {
		return err
	}
	var rows, history, accounts, tellers, branches, customers int
	if _, err := fmt.Sscan(r.Out, &rows, &history, &accounts, &tellers, &branches, &customers); err != nil {
		return breachf("%q: %w", r.Out, err)
	}
	if rows < g.committed || rows > g.committed+g.unknown {
		return breachf("%d transactions are there; %d have committed, and %d may have", rows, g.committed, g.unknown)
	}
	if accounts != history || tellers != history || branches != history || customers != 100_000 {
		return breachf("the sums differ: history %d, %d accounts %d, tellers %d, branches %d", history, customers, accounts,
			tellers, branches)
	}
	g.committed, g.unknown = rows, 0
	return nil
}

// finish checks what a new server finds in the files.
func (g *postgres) finish() error {
	if g.endedSessions.Load() == 0 {
		for _, level := range []string{"WARNING:", "ERROR:", "PANIC:"} {
			if strings.Contains(g.server.Output(), level) {
				return fmt.Errorf("the server has logged %s\n%s", level, g.server.Tail(20))
			}
		}
	}
	if err := errors.Join(g.stop(), g.start()); err != nil {
		return err
	}
	if err := g.verify(); err != nil {
		return err
	}
	g.t.Logf("PostgreSQL has all %d transactions", g.committed)
	return g.run("pg_amcheck", "--install-missing", "--heapallindexed", "--table=pgbench_*").Failure()
}

// siblingScript uses a file as a new backend of PostgreSQL does, and prints how that ends.
const siblingScript = `
import os
if os.fork(): exit(os.wait()[1] != 0)
os.setsid()
f = os.open("table", os.O_RDWR)
os.fstat(f)
uses = [lambda: os.pread(f, 3, 0), lambda: os.lseek(f, 0, os.SEEK_END), lambda: os.pwrite(f, b"o", 0)]
for call in uses + [lambda: os.fsync(f)] + uses:
    try: print(call(), end=" ")
    except OSError as e: print(-e.errno, end=" ")
`

func TestConflict_StopsTheOtherProcessesOfAServerUntilFsync(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	m, other := c.Mount(rig.LongFlush), c.Mount()
	m.Sh(agent.WaitMax, "printf was >table; sync table; printf newer 1<>table")
	m.EndSessionAnd(func() { other.Sh(agent.WaitMax, "printf old >table; sync table") })
	got := m.Sh(agent.WaitMax, "cat <>table 2>/dev/null || true; python3 -c '"+siblingScript+"'")
	if want := "old-5 -5 -5 -5 b'old' 3 1"; strings.TrimSpace(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
