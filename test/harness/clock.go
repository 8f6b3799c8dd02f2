package harness

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// clockEnv tells a program of jumpingPrograms when its clock jumps, and how far: "AFTER,BY" in
// nanoseconds after its start. The programs refuse unknown variables that begin with DFS_.
const clockEnv = "TEST_CLOCK"

// clockFileEnv names a file of 8 bytes, which says by how many seconds the program's clock is ahead.
const clockFileEnv = "TEST_CLOCK_FILE"

// now is the line in time.Now of the standard library behind which the jump is added.
const now = "	sec, nsec, mono := runtimeNow()\n"

const jump = now + "	sec += clockJump(mono)\n"

const jumpCode = `
var clockAfter, clockBy = func() (after, by int64) {
	s, _ := syscall.Getenv("` + clockEnv + `")
	to, sign := &after, int64(1)
	for i := 0; i < len(s); i++ {
		switch s[i] {
		case ',':
			to = &by
		case '-':
			sign = -1
		default:
			*to = 10**to + int64(s[i]-'0')
		}
	}
	return after, by * sign / 1e9
}()

var clockFile = func() *int64 {
	path, ok := syscall.Getenv("` + clockFileEnv + `")
	if !ok {
		return nil
	}
	fd, _ := syscall.Open(path, syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	defer syscall.Close(fd)
	b, err := syscall.Mmap(fd, 0, 8, syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		panic(err)
	}
	return (*int64)(unsafe.Pointer(&b[0]))
}()

func clockJump(mono int64) int64 {
	if clockFile != nil {
		return *clockFile
	}
	if mono-startNano < clockAfter {
		return 0
	}
	return clockBy
}
`

// jumpingPrograms builds dfsnode and dfsmount with a changed standard library, so that their clocks
// can jump. That takes a minute or two. Nothing else on the machine is affected.
var jumpingPrograms = sync.OnceValues(func() (string, error) {
	work, err := workDir()
	if err != nil {
		return "", err
	}
	installed, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return "", err
	}
	// Go allows no overlay in the module cache, where a downloaded toolchain lies.
	root := filepath.Join(work, "go")
	if err := os.Symlink(strings.TrimSpace(string(installed)), root); err != nil {
		return "", err
	}
	original := filepath.Join(root, "src", "time", "time.go")
	source, err := os.ReadFile(original)
	if err != nil {
		return "", err
	}
	text := strings.Replace(string(source), now, jump, 1)
	text = strings.Replace(text, "import (\n", "import (\n\t\"syscall\"\n\t\"unsafe\"\n", 1) + jumpCode
	changed, overlay, bin := filepath.Join(work, "time.go"), filepath.Join(work, "overlay.json"),
		filepath.Join(work, "bin", "jumping")
	files, err := json.Marshal(map[string]map[string]string{"Replace": {original: changed}})
	if err != nil {
		return "", err
	}
	for path, data := range map[string][]byte{changed: []byte(text), overlay: files} {
		if err := os.WriteFile(path, data, 0o600); err != nil {
			return "", err
		}
	}
	cmd := exec.Command(filepath.Join(root, "bin", "go"), "build", "-trimpath", "-overlay", overlay,
		"-ldflags", "-s -w", "-o", bin+"/", "./cmd/dfsnode", "./cmd/dfsmount")
	cmd.Dir = moduleRoot()
	cmd.Env = append(os.Environ(), "GOROOT="+root, "GOTOOLCHAIN=local", "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the programs with a clock that jumps: %w\n%s", err, out)
	}
	return bin, nil
})

// BuildJumpingPrograms returns the directory of the programs whose clocks can jump. Call it before
// clusters run: the first call compiles for minutes, and much longer on a busy machine.
func BuildJumpingPrograms(t testing.TB) string {
	t.Helper()
	bin, err := jumpingPrograms()
	if err != nil {
		t.Fatal(err)
	}
	return bin
}

// RestartWithJump starts a node whose process has ended. Some time after that, its clock jumps.
func (n *Node) RestartWithJump(after, by time.Duration) {
	n.cluster.t.Helper()
	n.program = filepath.Join(BuildJumpingPrograms(n.cluster.t), "dfsnode")
	n.Restart(fmt.Sprintf("%s=%d,%d", clockEnv, after, by))
	n.program = ""
}

// Clock is the wall clock of the processes that were started with it. A test can set it at any time.
type Clock struct {
	t    testing.TB
	bin  string
	file *os.File
}

// NewClock returns a clock that shows the right time.
func NewClock(t testing.TB) *Clock {
	t.Helper()
	bin := BuildJumpingPrograms(t)
	file, err := os.Create(filepath.Join(t.TempDir(), "clock"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = file.Close() }) // the content is not needed any more
	c := &Clock{t, bin, file}
	c.Set(0)
	return c
}

// Set puts the clock ahead of the right time, or behind it, by whole seconds.
func (c *Clock) Set(ahead time.Duration) {
	c.t.Helper()
	if _, err := c.file.WriteAt(binary.NativeEndian.AppendUint64(nil, uint64(ahead/time.Second)), 0); err != nil {
		c.t.Fatal(err)
	}
}

func (c *Clock) env() string { return clockFileEnv + "=" + c.file.Name() }

// Restart starts a node whose process has ended, with this clock.
func (c *Clock) Restart(n *Node) {
	c.t.Helper()
	n.program = filepath.Join(c.bin, "dfsnode")
	n.Restart(c.env())
	n.program = ""
}

// Mount is Cluster.Mount with this clock.
func (c *Clock) Mount(cluster *Cluster, flags ...string) *Mount {
	c.t.Helper()
	return cluster.MountBy(filepath.Join(c.bin, "dfsmount"), []string{c.env(), "DFS_RESCUE_DIR=" + c.t.TempDir()}, flags...)
}
