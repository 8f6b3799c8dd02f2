package access

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/cmd/dfsmount/mount"
	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/test/e2e/internal/manual"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
	"dfs/test/tier"
)

// sessionsEnv makes the test binary a machine with that many sessions.
const sessionsEnv = "E2E_SESSIONS"

// sessionsMain imitates a machine with many mounts. Each has its own session and connections, and
// writes one file whenever the process gets SIGUSR1.
func sessionsMain(nodes, certificate, machine string) int {
	ctx, rounds := context.Background(), make(chan os.Signal, 1)
	signal.Notify(rounds, syscall.SIGUSR1)
	cfg := mount.Config{Hosts: nodes, Dir: "/" + machine, WritePolicy: "weighted", ReadPolicy: "p2c", DirtyMax: 32 << 20,
		FlushAge: time.Second, ConnectTimeout: time.Minute, OpTimeout: time.Minute}
	cfg.TLS.Dir = certificate
	count, err := strconv.Atoi(os.Getenv(sessionsEnv))
	clients := make([]*mount.Client, count)
	for i := 0; i < count && err == nil; i++ {
		clients[i], err = mount.Open(ctx, cfg, mount.Deps{Version: "test", Courteous: true, Logger: slog.New(slog.DiscardHandler)})
	}
	for round := 0; err == nil; round++ {
		fmt.Println("ready for round", round)
		<-rounds
		for i := 0; i < count && err == nil; i++ {
			err = storeFile(ctx, clients[i].FS, fmt.Sprint(machine, "-", round, "-", i))
		}
	}
	fmt.Println(err)
	return 1
}

func storeFile(ctx context.Context, files *vfs.FS, name string) error {
	_, h, err := files.Create(ctx, vfs.Caller{}, fs.RootIno, name, 0o644, syscall.O_WRONLY)
	if err != nil {
		return err
	}
	defer h.Release()
	_, err = h.Write(ctx, make([]byte, 80<<10), 0)
	return errors.Join(err, h.Fsync(ctx, false))
}

func TestThousandSessions_ShareOneCertificate(t *testing.T) {
	tier.Soak.Test(t)
	w := manual.NewSite(t)
	w.AtAuthority(`dfs ca init; dfs ca issue --role node --name node
		for role in mount admin; do dfs ca issue --role $role --out dfs-ca/all; done`)
	w.StartNodes("dfsnode --bootstrap-expect 3 --join a,b,c --tls-dir "+w.Root+"/dfs-ca/node", manual.Nodes...)
	certificate := w.Root + "/dfs-ca/all"
	at := " --addr a,b,c --tls-dir " + certificate
	w.Await("ops", "test $(dfs node ls"+at+" | grep -c ' alive ') = 3")
	var machines []*harness.Process
	for i := range 8 {
		name := fmt.Sprint("m", i)
		p := w.Fabric.StartShell(name, w.Here(name, os.Args[0]+" a,b,c "+certificate+" "+name), sessionsEnv+"=128")
		p.WaitPrinted(2*time.Minute, "ready for round 0")
		machines = append(machines, p)
	}
	write := func(round int) {
		for _, p := range machines {
			p.Signal(syscall.SIGUSR1)
		}
		for _, p := range machines {
			p.WaitPrinted(2*time.Minute, fmt.Sprint("ready for round ", round+1))
		}
	}
	write(0)
	oneMore := "dfsmount a,b,c " + harness.MountPoint(t) + " --foreground --connect-timeout 3s --tls-dir " + certificate
	must.Succeed(w.T, rig.Want(w.Run("m0", "! "+oneMore+" 2>&1"), "from this machine"))
	status := func() (leader string, sessions []fs.Session) {
		var s fs.Status
		must.Succeed(w.T, json.Unmarshal([]byte(w.Run("ops", "dfs status --json"+at)), &s))
		for _, session := range s.Sessions {
			if strings.HasPrefix(session.Mount.Path, "/m") {
				sessions = append(sessions, session.Session)
			}
		}
		return string(s.Leader), sessions
	}
	leader, before := status()
	w.Nodes[leader].Kill()
	write(1)
	if _, after := status(); len(before) != 1024 || !slices.Equal(before, after) {
		t.Errorf("the %d sessions after the change of leader are not the %d from before", len(after), len(before))
	}
}

// The sessions are opened first and attach later, as when mounts start together or the leader changes.
func TestLimitOfMounts_RefusesNewOnesBeforeOldOnes(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1, "--session-timeout", "10m")
	meta := harness.DialMeta(t, c.Addrs())
	var sessions []fs.Session
	for range 193 {
		s, err := meta.OpenSession(t.Context(), fs.Mount{Path: "/m"})
		if err != nil {
			t.Fatal(err)
		}
		sessions = append(sessions, s)
	}
	check := func(call string, attached, limit int, err error) {
		refused := errors.Is(err, fs.ErrBusy) && strings.Contains(err.Error(), "128 mounts from this machine")
		if attached < limit && err != nil || attached >= limit && !refused {
			t.Fatalf("%s with %d attached sessions: %v", call, attached, err)
		}
	}
	for attached, s := range sessions {
		_, err := meta.OpenSession(t.Context(), fs.Mount{Path: "/m"})
		check("open", attached, 128, err)
		_, err = meta.Attach(t.Context(), s, fs.Held{})
		check("attach", attached, 192, err)
	}
}
