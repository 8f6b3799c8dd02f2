package supervisor

import (
	"bytes"
	"encoding/gob"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cmd/internal/config"
	"dfs/fs/mounttable"
	"dfs/test/must"
)

func TestKilledWorker_IsReplacedMoreOftenThanTheLimit(t *testing.T) {
	t.Parallel()
	m := mounted(t, "a=1")
	pid, about := m.call()
	if !strings.Contains(about, "once=first") {
		t.Errorf("the first worker says %s", about)
	}
	for n := 1; n <= 2*failuresMax; n++ {
		m.kill(pid)
		pid, about = m.call()
		if want := fmt.Sprintf("crashes=%d a=1 b= once= comm=dfsmount nonblock=true cloexec=true", n); about != want {
			t.Fatalf("got %s, want %s", about, want)
		}
	}
	must.Succeed(t, m.cmd.Process.Signal(syscall.SIGTERM))
	if code := m.awaitEnd(); code != 0 {
		t.Errorf("exit code %d after SIGTERM", code)
	}
}

func TestCrashLoop_EndsTheMount(t *testing.T) {
	t.Parallel()
	for _, setting := range []string{"prepare=fail", "start=crash", "serve=crash"} {
		t.Run(setting, func(t *testing.T) {
			t.Parallel()
			m := mounted(t, setting)
			if setting != "serve=crash" {
				pid, _ := m.call()
				m.kill(pid)
			}
			if code := m.awaitEnd(); code != 1 || !strings.Contains(m.logged(), "giving up") {
				t.Errorf("exit code %d", code)
			}
			if n := strings.Count(m.logged(), "ERROR"); n < failuresMax || n > failuresMax+1 {
				t.Errorf("%d failures were logged, want %d and perhaps the kill", n, failuresMax)
			}
		})
	}
}

func TestResultOfTheWorker_IsThatOfTheSupervisor(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		setting, says string
		code          int
	}{
		{"mount=fail", "bad mount", 2}, {"mount=crash", "exited with code 3", 1},
		{"end=fail", "bad end", 2}, {"end=crash", "exited with code 3", 1},
	} {
		m := startSupervisor(t, c.setting)
		if strings.HasPrefix(c.setting, "end") {
			m.call()
			must.Succeed(t, m.cmd.Process.Signal(syscall.SIGTERM))
		}
		if code := m.awaitEnd(); code != c.code || !strings.Contains(m.logged(), c.says) || strings.Contains(m.logged(), "again") {
			t.Errorf("%s: exit code %d, %s", c.setting, code, m.logged())
		}
	}
}

func TestUpgrade_ChangesTheGivenSettingsForAllLaterWorkers(t *testing.T) {
	t.Parallel()
	m := mounted(t, "a=1", "b=\xff")
	old, _ := m.call()
	reply, err := m.upgrade(Request{Settings: Settings{"a": "2", "version": "2", "prepare": "unknown"}, Env: []string{"ONCE=new"}})
	if err != nil || reply.OldVersion != "1" || reply.Version != "2" || reply.Pause <= 0 {
		t.Fatalf("%+v, %v", reply, err)
	}
	pid, about := m.call()
	if pid == old || about != "crashes=0 a=2 b=\xff once=new comm=dfsmount nonblock=true cloexec=true" {
		t.Errorf("after the upgrade, process %d says %q", pid, about)
	}
	m.kill(pid)
	if _, about := m.call(); !strings.HasPrefix(about, "crashes=1 a=2 b=\xff once= ") {
		t.Errorf("after a crash: %q", about)
	}
}

func TestUpgradesAndCrashes_LeakNoDescriptors(t *testing.T) {
	t.Parallel()
	m := mounted(t)
	open := func() int {
		entries, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", m.cmd.Process.Pid))
		must.Succeed(t, err)
		return len(entries)
	}
	before := open()
	for range 3 {
		_, err := m.upgrade(Request{})
		must.Succeed(t, err)
		if _, err := m.upgrade(Request{Settings: Settings{"start": "fail"}}); err == nil {
			t.Fatal("a failure is not reported")
		}
		pid, _ := m.call()
		m.kill(pid)
		m.call()
	}
	for end := time.Now().Add(waitMax); open() > before; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("%d descriptors are open, and there were %d", open(), before)
		}
	}
}

func TestFailedUpgrade_LeavesTheOldVersionServing(t *testing.T) {
	t.Parallel()
	text := filepath.Join(t.TempDir(), "text")
	must.Succeed(t, os.WriteFile(text, nil, 0o644))
	const short = time.Second // only hangs depend on it, and on a slow machine they fail at an earlier step
	for name, c := range map[string]struct {
		old, new, program string
		timeout           time.Duration
		says              string
		restarted         bool
	}{
		"no executable":       {program: text, says: "permission denied"},
		"no worker":           {program: "/bin/false", says: "exited with code 1"},
		"bad option":          {new: "prepare=fail", says: "bad prepare"},
		"crash before start":  {new: "prepare=crash", says: "exited with code 3"},
		"hang before start":   {new: "prepare=hang", timeout: short, says: "not ready within"},
		"later protocol":      {new: "prepare=version2", says: "speaks version 2"},
		"failure after start": {new: "start=fail", says: "bad start", restarted: true},
		"crash after start":   {new: "start=crash", says: "exited with code 3", restarted: true},
		"hang after start":    {new: "start=hang", timeout: short},
		"refusal":             {old: "leave=fail", says: "bad leave"},
		"crash of the old":    {old: "leave=crash", says: "crashed during the upgrade", restarted: true},
		"hang of the old":     {old: "leave=hang", timeout: short},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := mounted(t, "a=old", c.old)
			old, _ := m.call()
			step, action, _ := strings.Cut(c.new, "=")
			_, err := m.upgrade(Request{Program: c.program, Settings: Settings{"a": "new", step: action}, Timeout: c.timeout})
			if err == nil || !strings.Contains(err.Error(), c.says) {
				t.Errorf("got %v, want %q", err, c.says)
			}
			if name == "bad option" && !errors.Is(err, config.ErrUsage) {
				t.Errorf("%v is no usage error", err)
			}
			pid, about := m.call()
			if !strings.Contains(about, "a=old") || c.timeout == 0 && c.restarted == (pid == old) {
				t.Errorf("process %d was the old one, and now %d says %s", old, pid, about)
			}
			if crashed := !strings.HasPrefix(about, "crashes=0"); crashed != (c.old == "leave=crash") {
				t.Errorf("wrong count: %s", about)
			}
		})
	}
}

func TestRequestWithoutTheKey_IsRefused(t *testing.T) {
	t.Parallel()
	m := mounted(t)
	old, _ := m.call()
	program, err := openProgram("/proc/self/exe")
	must.Succeed(t, err)
	defer unix.Close(program)
	other, err := unix.MemfdCreate("dfsmount-key", unix.MFD_CLOEXEC)
	must.Succeed(t, err)
	defer unix.Close(other)
	for says, fds := range map[string]descriptors{"wrong key": {other, program}, "needs the key": {program}} {
		c := m.connect()
		must.Succeed(t, c.send(message{Kind: kindUpgrade, Timeout: waitMax, fds: fds}))
		if reply, err := c.expect(kindUpgraded); err != nil || !strings.Contains(reply.Error, says) {
			t.Errorf("got %q, %v, want %q", reply.Error, err, says)
		}
	}
	if pid, _ := m.call(); pid != old {
		t.Error("the worker was replaced")
	}
}

func encoded(m message) []byte {
	var packet bytes.Buffer
	_ = gob.NewEncoder(&packet).Encode(m) // the type is valid
	return packet.Bytes()
}

// Supervisors that send this are running.
func TestMessageOfVersion1_IsUnderstood(t *testing.T) {
	want := message{Protocol: 1, Kind: kindHello, Settings: Settings{"a": "b"}, Previous: Settings{"c": "d"}, Env: []string{"e"},
		Upgrade: true, Crashes: 2, LastCrash: time.Unix(3, 0).UTC(), Timeout: 4, Pause: 5, Version: "6", OldVersion: "7",
		Device: 8, KeyFD: 9, Error: "f", Usage: true}
	packet, err := hex.DecodeString(version1)
	must.Succeed(t, err)
	var got message
	if err := gob.NewDecoder(bytes.NewReader(packet)).Decode(&got); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; now it is encoded as %x", got, err, encoded(want))
	}
}

const version1 = "ffd07f030101076d65737361676501ff80000110010850726f746f636f6c01040001044b696e64010c00010853657474696e" +
	"677301ff8200010850726576696f757301ff82000103456e7601ff8400010755706772616465010200010743726173686573" +
	"01040001094c617374437261736801ff8600010754696d656f757401040001055061757365010400010756657273696f6e01" +
	"0c00010a4f6c6456657273696f6e010c00010644657669636501060001054b6579464401040001054572726f72010c000105" +
	"5573616765010200000018ff810401010853657474696e677301ff8200010c010c000016ff83020101085b5d737472696e67" +
	"01ff8400010c000010ff850501010454696d6501ff8600000044ff800102010568656c6c6f01010161016201010163016401" +
	"01016501010104010f010000000e7791f70300000000ffff0108010a01013601013701080112010166010100"

func TestStuckProcess_IsRecognized(t *testing.T) {
	stat := func(state string, flags, signals int) string {
		return fmt.Sprintf("7 (a) R (b) %s 1 7 7 0 -1 %d %s%d 0 0 0\n", state, flags, strings.Repeat("0 ", 21), signals)
	}
	zombie, waiting, idle := stat("Z", 0x40040c, 0), stat("D", 0x400040, 256), stat("S", 0x400040, 0)
	for name, c := range map[string]struct {
		threads []string
		stuck   bool
	}{
		"alive":                   {[]string{idle, idle}, false},
		"waits for a disk":        {[]string{stat("D", 0x400040, 1<<14)}, false},
		"a thread waits":          {[]string{zombie, waiting}, true},
		"the main thread waits":   {[]string{waiting}, true},
		"a thread still runs":     {[]string{zombie, waiting, stat("R", 0x400040, 256)}, false},
		"a thread was not killed": {[]string{zombie, idle}, false},
	} {
		dir := t.TempDir()
		must.Succeed(t, os.WriteFile(filepath.Join(dir, "stat"), []byte(c.threads[0]), 0o644))
		for i, thread := range c.threads {
			task := filepath.Join(dir, "task", fmt.Sprint(i))
			must.Succeed(t, errors.Join(os.MkdirAll(task, 0o755), os.WriteFile(filepath.Join(task, "stat"), []byte(thread), 0o644)))
		}
		if got := isStuck(dir); got != c.stuck {
			t.Errorf("%s: got %t", name, got)
		}
	}
	if isStuck("/proc/self") {
		t.Error("this process is stuck")
	}
}

func TestMounts_AreListedOnceWithTheirOwners(t *testing.T) {
	got := dfsMounts(mounttable.Parse(`22 27 0:21 / /proc rw,relatime - proc proc rw
40 27 0:40 / /mnt/a\040b rw,nosuid shared:1 - fuse.dfs user_id=5 rw,user_id=1000,group_id=7
41 27 0:40 /sub /bind rw - fuse.dfs a,b rw,user_id=1000,group_id=7
42 27 0:41 / /other rw - fuse.sshfs x rw,user_id=0,group_id=0
43 27 7:3 / /block rw - fuseblk.dfs a rw,user_id=0,group_id=0,blksize=4096
`))
	want := []Mount{{"/mnt/a b", unix.Mkdev(0, 40), 1000}, {"/block", unix.Mkdev(7, 3), 0}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v", got)
	}
	if _, err := MountAt(t.TempDir()); !errors.Is(err, ErrNotMounted) {
		t.Errorf("an ordinary directory: %v", err)
	}
}
