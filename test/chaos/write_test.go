package chaos

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"dfs/test/dice"
)

// recordsPerFile limits the size of files.
const recordsPerFile = 100

// writer writes files in a directory of a mount until it is told to stop.
type writer struct {
	mount string
	dir   string // below mount
	notes *os.File
	pause time.Duration // after each acknowledged record
	began time.Time
	stop  atomic.Bool
	ended chan struct{} // closed when stop is set
}

// writeUntilEOF writes files in all ways until the standard input ends. The directory has the same
// name as the file for the notes.
func writeUntilEOF(mount, notesPath string, pause time.Duration) error {
	notes, err := os.OpenFile(notesPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	w := &writer{mount: mount, dir: filepath.Base(notesPath), notes: notes, pause: pause, began: time.Now(),
		ended: make(chan struct{})}
	if err := errors.Join(os.Mkdir(w.path(w.dir), 0o755), w.syncDir(w.dir), w.syncDir(".")); err != nil {
		return err
	}
	var all sync.WaitGroup
	for kind, write := range map[string]func(file string) error{"appended": w.appendTo, replaced: w.replace,
		"created": w.create} {
		for worker := range 2 {
			all.Go(func() { w.repeat(fmt.Sprintf("%s/%s%d", w.dir, kind, worker), write) })
		}
	}
	_, _ = io.Copy(io.Discard, os.Stdin) // an error ends the work, too
	w.stop.Store(true)
	close(w.ended)
	all.Wait()
	return notes.Close()
}

// repeat writes one file after the other. After an error it is not known how much of the file was
// written, so the file is not touched again.
func (w *writer) repeat(prefix string, write func(file string) error) {
	for i := 0; !w.stop.Load(); i++ {
		file := fmt.Sprintf("%s.%d", prefix, i)
		if err := write(file); err != nil {
			w.note("failed", file, 0)
			time.Sleep(20 * time.Millisecond) // the mount may be gone for some seconds
		}
	}
}

// appendTo appends records, and syncs after some of them and after the last.
func (w *writer) appendTo(file string) error {
	f, err := os.OpenFile(w.path(file), os.O_CREATE|os.O_EXCL|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer f.Close() // everything that matters was synced before
	for n := 0; n < recordsPerFile; n++ {
		if _, err := f.Write(record(file, n)); err != nil {
			return err
		}
		w.note("written", file, n)
		stop := w.stop.Load()
		if dice.N(8) > 0 && n < recordsPerFile-1 && !stop {
			continue
		}
		if err := f.Sync(); err != nil {
			return err
		}
		w.note("acked", file, n)
		if stop {
			break
		}
	}
	return nil
}

// replace writes each record to a new file, and renames that to the old one, as mail servers and
// editors do.
func (w *writer) replace(file string) error {
	for n := 0; n < recordsPerFile && !w.stop.Load(); n++ {
		if err := w.writeSynced(file+temporary, record(file, n)); err != nil {
			return err
		}
		w.note("written", file, n)
		if err := os.Rename(w.path(file+temporary), w.path(file)); err != nil {
			return err
		}
		if err := w.syncDir(w.dir); err != nil {
			return err
		}
		w.note("acked", file, n)
	}
	return nil
}

// create creates a file with one record.
func (w *writer) create(file string) error {
	if err := w.writeSynced(file, record(file, 0)); err != nil {
		return err
	}
	w.note("written", file, 0)
	w.note("acked", file, 0)
	return nil
}

// temporary is the suffix of files that the checker ignores.
const temporary = ".tmp"

func (w *writer) writeSynced(file string, data []byte) error {
	f, err := os.Create(w.path(file))
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Sync(), f.Close())
}

func (w *writer) syncDir(dir string) error {
	d, err := os.Open(w.path(dir))
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

func (w *writer) path(name string) string { return filepath.Join(w.mount, name) }

// note is called by several goroutines. Each line is written with one system call.
func (w *writer) note(event, file string, n int) {
	if _, err := fmt.Fprintln(w.notes, event, file, n); err != nil {
		panic(err) // without notes there is nothing to check
	}
	if event == "acked" && w.pause > 0 {
		select {
		case <-time.After(w.pause + time.Since(w.began)/20): // on a busy machine, more data would make the round longer still
		case <-w.ended:
		}
	}
}
