package service

import (
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestSlowStart_IsReportedAsReadyAndKeptAliveWhileItReadsAndWrites(t *testing.T) {
	path := filepath.Join(t.TempDir(), "notify")
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = socket.Close() }() // it was only read
	t.Setenv("NOTIFY_SOCKET", path)
	t.Setenv("WATCHDOG_USEC", "90000000")
	synctest.Test(t, func(t *testing.T) {
		m, err := New(slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		var bytes atomic.Int64
		m.transferred = bytes.Load
		started := m.Starting()
		time.Sleep(progressInterval) // it waits for a name server
		synctest.Wait()
		for range 2 {
			bytes.Add(100 << 20)
			time.Sleep(progressInterval)
			synctest.Wait()
		}
		time.Sleep(time.Hour) // the start hangs
		started()
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		m.Run(ctx, &fakeNode{probe: succeed})
	})
	for _, want := range []string{"READY=1\nWATCHDOG_USEC=900000000\nSTATUS=starting: waiting; the log says for what",
		"WATCHDOG=1\nSTATUS=starting: reading and writing the node's data for 20s",
		"WATCHDOG=1\nSTATUS=starting: reading and writing the node's data for 30s",
		"STATUS=starting: waiting; the log says for what", "READY=1\nWATCHDOG_USEC=90000000\nSTATUS=serving"} {
		message := make([]byte, 1000)
		if err := socket.SetReadDeadline(time.Now().Add(10 * time.Second)); err != nil {
			t.Fatal(err)
		}
		n, err := socket.Read(message)
		if got := string(message[:n]); err != nil || got != want {
			t.Fatalf("the node reports %q, %v; want %q", got, err, want)
		}
	}
}

func TestTransferred_CountsWhatTheProcessReadsAndWrites(t *testing.T) {
	before := Transferred()
	if before == 0 {
		t.Skip("the kernel does not count it")
	}
	file := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(file, []byte(strings.Repeat("x", progressBytes)), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := os.ReadFile(file); err != nil {
		t.Fatal(err)
	}
	if n := Transferred() - before; n < 2*progressBytes {
		t.Errorf("%d bytes after %d were written and read", n, progressBytes)
	}
}

func TestStartThatFailsAtOnce_IsNotReportedAsReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &fakeManager{}
		m := &Manager{notify: h.notify, log: slog.New(slog.DiscardHandler), transferred: Transferred}
		started := m.Starting()
		time.Sleep(progressInterval - time.Second)
		started()
		if got := h.states(); len(got) > 0 {
			t.Errorf("the manager was told %q", got)
		}
	})
}
