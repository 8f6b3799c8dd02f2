package diskprocess

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync"
	"syscall"
	"time"

	"dfs/blob/badgerstore"
	"dfs/blob/blobrpc"
	"dfs/cluster/directcall"
	"dfs/cmd/dfsnode/internal/diskclass"
	"dfs/cmd/dfsnode/internal/selfcheck"
	"dfs/cmd/dfsnode/service"
	"dfs/fs"
	"dfs/fs/keyring"
)

// Requested reports whether this process was started by Start. Then the program must call Main.
func Requested() bool { return os.Getenv(requested) != "" }

// Main serves the store on one disk, until the node closes it or has ended. It returns the exit code.
func Main() int {
	signal.Ignore(syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP) // they are sent to the node, too, which closes this process
	s := &server{out: json.NewEncoder(os.Stdout), in: json.NewDecoder(os.Stdin)}
	if err := s.run(); err != nil {
		// The text of ErrUnavailable is about nodes.
		s.report(&report{Error: strings.TrimSuffix(err.Error(), ": "+fs.ErrUnavailable.Error()), Code: fs.CodeOf(err)})
		return 1
	}
	return 0
}

// server is the other end of a Process.
type server struct {
	cfg Config
	in  *json.Decoder
	log *slog.Logger

	mu  sync.Mutex // guards out
	out *json.Encoder
}

func (s *server) report(r *report) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = s.out.Encode(r) // fails if the node has ended; then this process ends, too
}

func (s *server) run() (err error) {
	var sent sentConfig
	if err := s.in.Decode(&sent); err != nil {
		return fmt.Errorf("this process was not started by a node: %w", err)
	}
	s.cfg = sent.Config
	s.cfg.Path, s.cfg.Apart = string(sent.RawPath), string(sent.RawApart)
	if s.cfg.MemoryBytes > 0 {
		debug.SetMemoryLimit(int64(s.cfg.MemoryBytes))
	}
	level := slog.LevelInfo
	if s.cfg.Debug {
		level = slog.LevelDebug
	}
	s.log = slog.New(slog.NewJSONHandler(os.Stderr, &slog.HandlerOptions{Level: level}))
	conn, err := unixConn(os.NewFile(3, "socket"))
	if err != nil {
		return err
	}
	store, err := s.openStore()
	if err != nil {
		return err
	}
	methods := handlers{}
	blobrpc.NewServer(store, blobrpc.ServerConfig{Node: s.cfg.Node}).Register(methods)
	calls := directcall.NewServer(directcall.ServerConfig{Handle: methods.handle, Codec: blobrpc.Codec(),
		RequestMax: blobrpc.MessageBytesMax, Log: s.log})
	go acceptPassed(conn, calls) // ends with the process
	if err := s.serve(store); err != nil {
		return err // closing a store that has failed may hang
	}
	calls.Close()
	return s.closeOrLeave(store.Close)
}

// closeOrLeave does not wait for a large store, which may be merging its index. The process can end at
// any time, because the store has synced all that it has acknowledged.
func (s *server) closeOrLeave(closeStore func() error) error {
	closed := make(chan error, 1)
	go func() { closed <- closeStore() }() // ends with the process
	select {
	case err := <-closed:
		return err
	case <-time.After(closeMax / 2):
		s.log.Info("the blob store is still busy, and leaves the rest to its next start")
		return nil
	}
}

// serve reports the state of the store until it fails or the node closes it.
func (s *server) serve(store *badgerstore.Store) error {
	commands, failed := make(chan command), make(chan error, 1)
	go func() {
		defer close(commands)
		for {
			var c command
			if s.in.Decode(&c) != nil {
				return // the node closes the disk, or has ended
			}
			commands <- c
		}
	}()
	go func() { failed <- s.probe(store) }()
	for {
		select {
		case c, ok := <-commands:
			if !ok {
				return nil
			}
			if err := store.SetCluster(c.Cluster); err != nil {
				return err
			}
		case err := <-store.Failed():
			return err
		case err := <-failed:
			return err
		}
	}
}

// probe reports the usage of the store as long as its writer responds. Small writes show whether an
// idle disk is slow or has failed. probe returns an error of the disk.
func (s *server) probe(store *badgerstore.Store) error {
	ctx := context.Background() // if the disk hangs, this process is killed
	device, err := DeviceOf(s.dir())
	if err != nil {
		return err
	}
	class := diskclass.Of(s.dir())
	var writes selfcheck.Series
	for due := (time.Time{}); ; time.Sleep(reportEvery) {
		if began := time.Now(); began.After(due) {
			if err := service.ProbeDisk(s.dir(), nil); err != nil {
				return fmt.Errorf("a small write to the disk has failed: %w", err)
			}
			due = time.Now().Add(writes.Add(time.Since(began), nil))
		}
		u, err := store.Usage(ctx)
		if err == nil {
			err = store.Alive(ctx)
		}
		if err != nil {
			return err
		}
		s.report(&report{Usage: &u, Cluster: store.Cluster(), Device: device, Class: class, Sync: writes.Took()})
	}
}

func (s *server) dir() string { return filepath.Join(s.cfg.Path, storeName) }

// busyMax is how long openStore waits for an earlier process to release the disk.
const busyMax = 15 * time.Second

// openStore opens the store. While that makes progress, it sends reports.
func (s *server) openStore() (store *badgerstore.Store, err error) {
	done := make(chan struct{})
	defer close(done)
	go s.reportProgress(done)
	if err := s.checkPlace(systemDirs...); err != nil {
		return nil, err
	}
	keys, err := keyring.FromPlain(s.cfg.Keys)
	if err != nil {
		return nil, err
	}
	for began := time.Now(); ; {
		store, err = badgerstore.Open(context.Background(),
			badgerstore.Config{Dir: s.dir(), NodeID: s.cfg.Node, ReserveBytes: s.cfg.ReserveBytes,
				MaxBytes: s.cfg.MaxBytes, Keys: keys, Compress: s.cfg.Compress, Shared: sharedDisk(s.dir()), Logger: s.log})
		if !errors.Is(err, fs.ErrBusy) || time.Since(began) > busyMax {
			return store, err
		}
		time.Sleep(200 * time.Millisecond)
	}
}

func (s *server) reportProgress(done <-chan struct{}) {
	tick := time.NewTicker(reportEvery)
	defer tick.Stop()
	for last := int64(-1); ; {
		select {
		case <-done:
			return
		case <-tick.C:
			if now := service.Transferred(); now != last {
				last = now
				s.report(&report{})
			}
		}
	}
}
