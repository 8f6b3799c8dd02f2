package audit

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/test/must"
	"dfs/test/tier"
)

var quiet = slog.New(slog.DiscardHandler)

// recording is a sink that keeps "EVENT INDEX" of each line, and the start of each gap.
type recording struct {
	mu     sync.Mutex
	broken bool
	lines  []string
}

func (r *recording) write(text []byte) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.broken {
		return errors.New("broken")
	}
	for one := range bytes.Lines(text) {
		var l Line
		if err := json.Unmarshal(one, &l); err != nil {
			return err
		}
		if from := 0; l.Event == "gap" {
			must.Get(fmt.Sscanf(l.Detail, "lines may be missing from index %d", &from))
			l.Event = fmt.Sprint("gap ", from, " to")
		}
		r.lines = append(r.lines, fmt.Sprint(l.Event, " ", l.Index))
	}
	return nil
}

func (r *recording) setBroken(broken bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.broken = broken
}

func (r *recording) mustBe(t *testing.T, want string) {
	t.Helper()
	if got := strings.Join(r.lines, ", "); got != want {
		t.Errorf("the log has %s, want %s", got, want)
	}
}

func add(l *Log, index uint64) { l.Add(index, Line{Index: index, Event: "unlink"}) }

func TestLog_MarksWhatACrashHasLostButNoCleanRestart(t *testing.T) {
	r, bookmark := &recording{}, filepath.Join(t.TempDir(), "bookmark")
	l := start(r.write, bookmark, 3, quiet)
	add(l, 4)
	l.Add(6)
	l.Close()
	l = start(r.write, bookmark, 6, quiet)
	add(l, 7)
	l.Close()
	r.setBroken(true)
	l = start(r.write, bookmark, 7, quiet)
	add(l, 8)
	l.Close()
	r.setBroken(false)
	l = start(r.write, bookmark, 9, quiet)
	add(l, 10)
	l.Miss(20, "a snapshot")
	l.Close()
	r.mustBe(t, "gap 1 to 3, unlink 4, unlink 7, gap 8 to 9, unlink 10, gap 11 to 20")
}

func TestLog_KeepsABoundedQueueWhileItsFileFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &recording{broken: true}
		l := start(r.write, filepath.Join(t.TempDir(), "bookmark"), 0, quiet)
		synctest.Wait() // for the first round, which has nothing to write
		add(l, 1)
		time.Sleep(period)
		if synctest.Wait(); l.Failure() == nil {
			t.Fatal("no write has failed yet")
		}
		l.Add(2, Line{Index: 2, Event: "huge", Path: strings.Repeat("x", queuedMax)})
		for index := range uint64(1000) {
			add(l, 3+index)
		}
		r.setBroken(false)
		time.Sleep(3 * period)
		add(l, 2000)
		l.Close()
		r.mustBe(t, "unlink 1, huge 2, gap 3 to 1002, unlink 2000")
	})
}

func TestLog_HoldsUpNobodyWhileItsFileHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		l := start(func([]byte) error { <-release; return nil }, filepath.Join(t.TempDir(), "bookmark"), 0, quiet)
		add(l, 1)
		synctest.Wait()
		began := time.Now()
		add(l, 2)
		l.Close()
		if took := time.Since(began); took != closeMax {
			t.Errorf("the node has waited for %v", took)
		}
		close(release)
		<-l.closed
	})
}

func TestFile_EndsATornLineAndFollowsARotation(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	must.Succeed(t, os.WriteFile(path, []byte("torn"), 0o600))
	write := must.Get(openSink(path, quiet))
	must.Succeed(t, errors.Join(write([]byte("1\n")), write([]byte("2\n")), os.Rename(path, path+".1"), write([]byte("3\n"))))
	if old, now := must.Get(os.ReadFile(path+".1")), must.Get(os.ReadFile(path)); string(old) != "torn\n1\n2\n" || string(now) != "3\n" {
		t.Errorf("the files have %q and %q", old, now)
	}
}

func TestOfCommand_ShowsNoSecret(t *testing.T) {
	const secret = "hunter2-hunter2-hunter2"
	for _, cmd := range []command.Command{
		&command.PutAccount{Account: fs.Account{Name: "app", Secret: secret}}, &command.ResetAccount{Name: "app", Secret: secret},
	} {
		l, ok := OfCommand(cmd, fs.Operator{})
		if text := must.Get(json.Marshal(l)); !ok || l.Name != "app" || bytes.Contains(text, []byte("hunter")) {
			t.Errorf("%T gives %s, %v", cmd, text, ok)
		}
	}
}

func TestLog_MarksTheLossOfAnActWithoutAnIndex(t *testing.T) {
	r, bookmark := &recording{}, filepath.Join(t.TempDir(), "bookmark")
	start(r.write, bookmark, 0, quiet).Close()
	r.setBroken(true)
	l := start(r.write, bookmark, 0, quiet)
	l.Add(0, Line{Event: "scrub"})
	l.Close()
	r.setBroken(false)
	start(r.write, bookmark, 0, quiet).Close()
	r.mustBe(t, "gap 1 to 0")
}

// flood adds 128 MiB of lines by one user, and a line by another after each MiB.
func flood(l *Log) {
	long := strings.Repeat("x", 1<<20)
	for i := uint64(1); i <= 128; i++ {
		l.Add(i, Line{Index: i, Event: "rename", Path: long, UID: new(uint32(1))},
			Line{Index: i, Event: "unlink", UID: new(uint32(2))})
		synctest.Wait()
	}
}

func TestLog_DropsLinesOnlyIfItsFileIsSlowAndOnlyOfTheHeavyUser(t *testing.T) {
	tier.Slow.Test(t)
	for delay, wantRenames := range map[time.Duration]int{0: 128, time.Second: 48} {
		synctest.Test(t, func(t *testing.T) {
			renames, unlinks, gaps := 0, 0, 0
			l := start(func(text []byte) error {
				time.Sleep(delay)
				renames += bytes.Count(text, []byte("rename"))
				unlinks += bytes.Count(text, []byte("unlink"))
				gaps += bytes.Count(text, []byte(`index 49 on: 80 lines could not be written in time","uid":1}`))
				return nil
			}, filepath.Join(t.TempDir(), "bookmark"), 0, quiet)
			flood(l)
			time.Sleep(time.Minute)
			l.Close()
			if renames != wantRenames || unlinks != 128 || renames+80*gaps != 128 || len(l.shares.held) > 0 {
				t.Errorf("writes of %v: %d renames, %d unlinks, %d gaps, %+v", delay, renames, unlinks, gaps, l.shares)
			}
		})
	}
}

func TestEncode_EscapesControlCharacters(t *testing.T) {
	const name = "ä&\n\x1b\x7f\u009b\u202e\U000e0041\\\u0085"
	text := must.Get(encode(Line{Path: name, Host: name}))
	var back Line
	must.Succeed(t, json.Unmarshal(text, &back))
	if back.Path != name || strings.Count(string(text), `"ä&\n\u001b\u007f\u009b\u202e\udb40\udc41\\\u0085"`) != 2 {
		t.Errorf("the line is %q", text)
	}
}

func TestFile_MarksATruncationByAnotherProgram(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	write, line := must.Get(openSink(path, quiet)), must.Get(encode(Line{Index: 7}))
	must.Succeed(t, errors.Join(write(line), os.Truncate(path, 0), write(line), write(line)))
	if text := string(must.Get(os.ReadFile(path))); strings.Count(text, `"index":7,"event":"gap"`) != 1 {
		t.Errorf("the file has %s", text)
	}
}
