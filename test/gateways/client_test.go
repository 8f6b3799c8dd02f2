package gateways

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/test/harness"
)

// python is the interpreter that finds Debian's modules.
const python = "/usr/bin/python3"

// client is a process that uses the share through SMB, NFS or a mount. It reads one command a line,
// and replies with "ok RESULT" or "error CAUSE". It has at most one open file.
//
//	mkdir PATH, list PATH, size PATH, rename OLD NEW, remove PATH
//	open PATH (creates it if necessary), read, write OFFSET TEXT, close
//	lock shared|exclusive START LENGTH (does not wait), unlock START LENGTH
//	only SMB: openalone PATH, which denies all other opens
//	only NFS: reconnect, which keeps the open file
//	only NFS: lookup HANDLE|root NAME, parent HANDLE, readhandle HANDLE, writehandle HANDLE TEXT (unstable)
type client struct {
	t       *testing.T
	name    string
	busy    string // in the error for a lock that conflicts with another one
	in      io.Writer
	out     *os.File
	replies *bufio.Reader
}

func (s *site) mountClient() *client {
	return s.startClient("the mount", "EAGAIN", python, "testdata/client.py", "mount", s.dir, userID)
}

func (g *gateway) smbClient() *client {
	return g.startClient("SMB at "+g.name, "STATUS_LOCK_NOT_GRANTED",
		python, "testdata/client.py", "smb", g.addr, share, user, password)
}

func (g *gateway) nfsClient() *client {
	program := filepath.Join(g.cluster.Dir, "nfsclient")
	if _, err := os.Stat(program); err != nil {
		harness.Run(g.t, "gcc", "-o", program, "testdata/nfsclient.c", "-lnfs")
	}
	return g.startClient("NFS at "+g.name, "NFS4ERR_DENIED", program, g.addr, "/"+share, userID)
}

func (s *site) startClient(name, busy string, argv ...string) *client {
	s.t.Helper()
	argv = s.onClientHost(argv...)
	cmd := exec.Command(argv[0], argv[1:]...)
	in, err := cmd.StdinPipe()
	if err != nil {
		s.t.Fatal(err)
	}
	out, theirs, err := os.Pipe() // unlike StdoutPipe, it has deadlines
	if err != nil {
		s.t.Fatal(err)
	}
	defer theirs.Close()
	cmd.Stdout, cmd.Stderr = theirs, s.t.Output()
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() {
		_ = cmd.Process.Kill() // fails if it has ended
		_ = cmd.Wait()         // reports the kill
		_ = out.Close()        // it was only read
	})
	return &client{t: s.t, name: name, busy: busy, in: in, out: out, replies: bufio.NewReader(out)}
}

// try returns the result of a command, or its error. Unlike the other methods, it may be called on
// any goroutine.
func (c *client) try(command ...string) (string, error) {
	line := strings.Join(command, " ")
	if err := c.out.SetReadDeadline(time.Now().Add(waitMax)); err != nil {
		return "", err
	}
	_, _ = fmt.Fprintln(c.in, line) // if this fails, so does the read
	reply, err := c.replies.ReadString('\n')
	if err != nil {
		return "", fmt.Errorf("%s: %s: no reply: %w", c.name, line, err)
	}
	if result, ok := strings.CutPrefix(reply, "ok "); ok {
		return strings.TrimSpace(result), nil
	}
	return "", fmt.Errorf("%s: %s: %s", c.name, line, strings.TrimSpace(reply))
}

func (c *client) do(command ...string) string {
	c.t.Helper()
	result, err := c.try(command...)
	if err != nil {
		c.t.Fatal(err)
	}
	return result
}

func (c *client) want(result string, command ...string) {
	c.t.Helper()
	if got := c.do(command...); got != result {
		c.t.Fatalf("%s: %s: got %q, want %q", c.name, command, got, result)
	}
}

func (c *client) wantError(cause string, command ...string) {
	c.t.Helper()
	if result, err := c.try(command...); err == nil || !strings.Contains(err.Error(), cause) {
		c.t.Fatalf("%s: %s: got %q, %v; want %s", c.name, command, result, err, cause)
	}
}

func (c *client) wantNames(dir string, names ...string) {
	c.t.Helper()
	got := slices.DeleteFunc(strings.Fields(c.do("list", dir)), func(name string) bool { return name == "." || name == ".." })
	if slices.Sort(got); !slices.Equal(got, names) {
		c.t.Fatalf("%s: %s has the names %q, want %q", c.name, dir, got, names)
	}
}

// put writes text to the start of a file.
func (c *client) put(path, text string) {
	c.t.Helper()
	c.do("open", path)
	c.do("write 0", text)
	c.do("close")
}

func (c *client) wantContent(path, text string) {
	c.t.Helper()
	c.do("open", path)
	c.want(text, "read")
	c.do("close")
}

// handleOf returns the NFS file handle of a path in the share.
func (c *client) handleOf(path string) string {
	c.t.Helper()
	handle := c.do("lookup root", share)
	for name := range strings.SplitSeq(path, "/") {
		handle = c.do("lookup", handle, name)
	}
	return handle
}
