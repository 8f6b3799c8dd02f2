package keyring

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/fs/textfile"
)

// Master is a master key.
type Master [keySize]byte

// Fingerprint names a master key in messages and files. It does not reveal the key.
func (m Master) Fingerprint() string {
	sum := sha256.Sum256(append([]byte("dfs master key"), m[:]...))
	return hex.EncodeToString(sum[:4])
}

// Source says where the master keys are. One field may be set; the zero value means that nothing is
// encrypted.
type Source struct {
	File    string
	Command string // a shell command that prints the keys, for example a client of a key server
}

// commandTimeout is how long Source.Command may take.
const commandTimeout = time.Minute

// outputMax is how many bytes Source.Command may print.
const outputMax = 64 << 10

// output keeps what a command prints. A command that prints more than outputMax bytes fails.
type output struct {
	text []byte
	err  error
}

func (o *output) Write(p []byte) (int, error) {
	if len(o.text)+len(p) > outputMax {
		o.err = fmt.Errorf("it has printed more than %d bytes", outputMax)
		return 0, o.err
	}
	o.text = append(o.text, p...)
	return len(p), nil
}

// Read returns the master keys. There is one in each line, as 64 hexadecimal digits ("openssl rand
// -hex 32" makes one); empty lines and lines that begin with # are skipped. New data keys are
// encrypted with the first one. The others are needed to open older ones.
func (s Source) Read(ctx context.Context) ([]Master, error) {
	switch {
	case s.File != "":
		info, err := os.Stat(s.File)
		if err == nil && info.Mode()&0o006 != 0 {
			err = fmt.Errorf("every user of this machine can read or change it: run chmod o= %s", s.File)
		}
		text := []byte(nil)
		if err == nil {
			text, err = textfile.Read(s.File)
		}
		if err != nil {
			return nil, fmt.Errorf("encryption keys: %s: %w", s.File, err)
		}
		return parse(s.File, text)
	case s.Command != "":
		ctx, cancel := context.WithTimeoutCause(ctx, commandTimeout, fmt.Errorf("it has not ended within %v", commandTimeout))
		defer cancel()
		cmd := exec.CommandContext(ctx, "/bin/sh", "-c", s.Command)
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
		cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) } // also the children of the shell
		// A child in the background may keep the pipe open.
		cmd.WaitDelay = time.Second
		var out, failure output
		cmd.Stdout, cmd.Stderr = &out, &failure
		err := cmd.Run()
		if err = cmp.Or(out.err, context.Cause(ctx), err); err != nil {
			return nil, fmt.Errorf("encryption keys: the command %q failed: %w: %s",
				s.Command, err, bytes.TrimSpace(failure.text))
		}
		return parse("the output of "+s.Command, out.text)
	}
	return nil, nil
}

func parse(where string, text []byte) (keys []Master, err error) {
	n := 0
	for line := range strings.Lines(string(textfile.Plain(text))) {
		n++
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		key, err := hex.DecodeString(line)
		if err != nil || len(key) != keySize {
			// The line may be a key with a typing error, so it is not shown.
			return nil, fmt.Errorf("encryption keys: %s, line %d: expected %d hexadecimal digits, "+
				"as \"openssl rand -hex %d\" prints them: %w", where, n, 2*keySize, keySize, fs.ErrInvalid)
		}
		keys = append(keys, Master(key))
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("encryption keys: %s contains no key: %w", where, fs.ErrInvalid)
	}
	return keys, nil
}
