package gateways

import (
	"bufio"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"testing"
	"time"

	"dfs/test/harness"
	"dfs/test/must"
	"dfs/test/tier"
)

// guestWaitMax bounds each command of the guest, whose processor is emulated.
const guestWaitMax = 5 * time.Minute

// guest is Linux in qemu, on the host of the clients.
type guest struct {
	t     *testing.T
	input io.Writer
	lines chan string
}

func (s *site) bootGuest() *guest {
	t, dir := s.t, s.t.TempDir()
	harness.NeedProgram(t, "qemu-system-x86_64", "busybox", "cpio")
	harness.RunFor(t, 10*time.Minute, "testdata/guest", dir)
	argv := s.onClientHost("qemu-system-x86_64", "-accel", "tcg", "-cpu", "max", "-m", "512M", "-display", "none", "-no-reboot",
		"-monitor", "none", "-serial", "stdio", "-nic", "user,model=e1000,net=192.168.76.0/24,ipv6=off",
		"-kernel", dir+"/vmlinuz", "-initrd", dir+"/initrd", "-append", "console=ttyS0 loglevel=1 panic=-1 mitigations=off no5lvl")
	qemu := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
	g := &guest{t, must.Get(qemu.StdinPipe()), make(chan string, 1<<12)}
	output := bufio.NewScanner(must.Get(qemu.StdoutPipe()))
	must.Succeed(t, qemu.Start())
	t.Cleanup(func() { _ = qemu.Wait() }) // the context has killed it
	go func() {
		defer close(g.lines)
		for output.Scan() {
			g.lines <- output.Text()
		}
	}()
	g.answer()
	return g
}

func (g *guest) answer() (out string, ok bool) {
	g.t.Helper()
	for limit := time.After(guestWaitMax); ; {
		select {
		case line, isOpen := <-g.lines:
			if last, code, isEnd := strings.Cut(line, "@@ "); isEnd {
				return out + last, code == "0"
			}
			if !isOpen {
				g.t.Fatalf("the guest has ended:\n%s", out)
			}
			out += line + "\n"
		case <-limit:
			g.t.Fatalf("the guest hangs:\n%s", out)
		}
	}
}

// try runs a line in the guest's shell, which keeps its open files.
func (g *guest) try(line string) (out string, ok bool) {
	g.t.Helper()
	must.Get(fmt.Fprintln(g.input, line))
	out, ok = g.answer()
	g.t.Logf("%s: %v %q", line, ok, out)
	return out, ok
}

// want runs a line that must succeed, and print some text.
func (g *guest) want(text, line string) {
	g.t.Helper()
	if out, ok := g.try(line); !ok || strings.TrimSpace(out) != text {
		g.t.Fatalf("want success, and the output %q", text)
	}
}

func (g *guest) wantFailure(line string) {
	g.t.Helper()
	if _, ok := g.try(line); ok {
		g.t.Fatal("want a failure")
	}
}

// await is want for a change that the guest's caches may hide for a while.
func (g *guest) await(text, line string) {
	g.t.Helper()
	must.Eventually(g.t, 2*waitMax, func() error {
		if out, ok := g.try(line); !ok || strings.TrimSpace(out) != text {
			time.Sleep(time.Second) // each attempt is logged
			return fmt.Errorf("%s prints %q, want %q", line, out, text)
		}
		return nil
	})
}

// Linux passes flock(2) to both kinds of server as a lock on the whole range of the file.
func TestKernelClients_ShareFilesAndLocksAndSurviveARestart(t *testing.T) {
	tier.Soak.Test(t)
	for _, client := range []struct {
		name, mount string
		start       func(*gateway) *daemon
	}{
		{"nfs", "mount -t nfs4 -o vers=4.2,addr=ADDRESS ADDRESS:/" + share, (*gateway).startGanesha},
		{"smb", "mount -t cifs -o user=" + user + ",pass=" + password + " //ADDRESS/" + share,
			func(g *gateway) *daemon { return g.startSamba() }},
	} {
		t.Run(client.name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			local := func(script string) { t.Helper(); s.mount.Sh(waitMax, "umask 0; cd shared; "+script) }
			local("chmod 777 .") // NFS makes the guest's root nobody
			server, g, other := client.start(s.a), s.bootGuest(), s.mountClient()
			g.want("", strings.ReplaceAll(client.mount, "ADDRESS", s.a.addr)+" /"+client.name+" && umask 0 && cd /"+client.name)
			shareFiles(g, local)
			shareLocks(g, other)

			g.want("", "exec 7>>open 8<>locked && echo before >&7 && flock -n 8")
			server.kill()
			other.do("lock exclusive 0 10")
			other.do("write 0 mine")
			client.start(s.a)
			g.await("300000", "tail -n 1 large")
			g.want("", "echo after >&7 && exec 7>&-")
			local(`test "$(xargs <open)" = "before after"`)
			g.wantFailure("echo late | dd conv=fsync,notrunc >&8") // its lock is lost
			other.want("mine", "read")
		})
	}
}

// shareFiles changes the same files in the guest and through a mount.
func shareFiles(g *guest, local func(script string)) {
	g.want("", "seq 300000 | cat >large && mkdir -p d/e && echo one >d/e/f && mv d/e/f d/g && rmdir d/e && echo old >edited")
	local("seq 300000 | cmp - large; grep one d/g; test ! -e d/e")
	for _, text := range []string{"new", "longer than before", "short"} {
		local("echo " + text + " >edited")
		g.await(text, "cat edited")
		local("echo " + text + " again >next; mv next edited")
		g.await(text+" again", "cat edited")
	}
	local("mkdir many; cd many; seq 1500 | xargs touch")
	g.await("1500", "echo many/* | wc -w")
	local("rm many/1???; rm -r d")
	g.await("999", "echo many/* | wc -w")
	g.want("", "rm -r many")
	g.await("edited large", "echo *")
	local("test ! -e many")
}

// shareLocks counts in a file under a lock, by turns.
func shareLocks(g *guest, other *client) {
	g.want("", "printf 0 >locked")
	other.do("open locked")
	for n := 0; n < 8; n += 2 {
		g.want(fmt.Sprint(n), "exec 8<>locked 9<>locked && flock -n 8 && cat <&8")
		other.wantError(other.busy, "lock exclusive 0 10")
		g.want("", fmt.Sprintf("printf %d >&9 && exec 9>&- 8>&-", n+1))
		must.Eventually(g.t, waitMax, func() error {
			_, err := other.try("lock exclusive 0 10")
			return err
		})
		other.want(fmt.Sprint(n+1), "read")
		g.wantFailure("(flock -n 8) 8<>locked")
		other.do("write 0", fmt.Sprint(n+2))
		other.do("unlock 0 10")
	}
}
