package harness

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// clockEnv tells a program of jumpingPrograms when its clock jumps, and how far: "AFTER,BY" in
// nanoseconds after its start.
const clockEnv = "DFS_TEST_CLOCK"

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

func clockJump(mono int64) int64 {
	if mono-startNano < clockAfter {
		return 0
	}
	return clockBy
}
`

// jumpingPrograms builds dfsnode with a changed standard library, so that its clock can jump. That
// takes a minute or two. Nothing else on the machine is affected.
var jumpingPrograms = sync.OnceValues(func() (string, error) {
	work, err := workDir()
	if err != nil {
		return "", err
	}
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return "", err
	}
	original := filepath.Join(strings.TrimSpace(string(root)), "src", "time", "time.go")
	source, err := os.ReadFile(original)
	if err != nil {
		return "", err
	}
	text := strings.Replace(string(source), now, jump, 1)
	text = strings.Replace(text, "import (\n", "import (\n\t\"syscall\"\n", 1) + jumpCode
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
	cmd := exec.Command("go", "build", "-trimpath", "-overlay", overlay, "-ldflags", "-s -w", "-o", bin+"/", "./cmd/dfsnode")
	cmd.Dir = moduleRoot()
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build dfsnode with a clock that jumps: %w\n%s", err, out)
	}
	return bin, nil
})

// RestartWithJump starts a node whose process has ended. Some time after that, its clock jumps.
func (n *Node) RestartWithJump(after, by time.Duration) {
	n.cluster.t.Helper()
	bin, err := jumpingPrograms()
	if err != nil {
		n.cluster.t.Fatal(err)
	}
	n.program = filepath.Join(bin, "dfsnode")
	n.Restart(fmt.Sprintf("%s=%d,%d", clockEnv, after, by))
	n.program = ""
}
