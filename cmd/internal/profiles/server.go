// Package profiles gives Go's profiles of a running process to an administrator on the same machine.
//
// Each process listens on an abstract Unix socket with a random name, and talks only to root and to
// its own user. It sends its name, reads one [Request], and replies, all in JSON. No port serves
// profiles, so a client must be in the network namespace of the process.
package profiles

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"io"
	"log/slog"
	"net"
	"runtime"
	"sync"

	"dfs/cmd/internal/peercred"
)

const socketPrefix = "@dfs-profiles/"

// heapSampleBytes is how many allocated bytes make one sample of the heap profile. With Go's 512 KiB, the
// samples take 1 to 2 % of the processor time.
const heapSampleBytes = 4 << 20

type reply struct {
	Profile []byte
	Error   string
}

// Serve offers the profiles of this process under a name, until stop is called. A process can do its
// work without them, so a failure is only logged.
func Serve(name string, log *slog.Logger) (stop func()) {
	runtime.MemProfileRate = heapSampleBytes
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: socketPrefix + rand.Text()})
	if err != nil {
		log.Warn("this process offers no profiles", "err", err)
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for c := peercred.Accept(ctx, listener); c != nil; c = peercred.Accept(ctx, listener) {
			running.Go(func() { serve(ctx, c, name) })
		}
	})
	return func() {
		cancel()
		_ = listener.Close() // it has no data
		running.Wait()
	}
}

// serve handles one client. It stops recording when the client goes away.
func serve(ctx context.Context, c net.Conn, name string) {
	var reading sync.WaitGroup
	defer reading.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = c.Close() })
	var r Request
	if json.NewEncoder(c).Encode(name) != nil || json.NewDecoder(c).Decode(&r) != nil {
		return
	}
	reading.Go(func() {
		_, _ = io.Copy(io.Discard, c) // until either side closes the connection
		cancel()
	})
	var profile bytes.Buffer
	var re reply
	if err := record(ctx, r, &profile); err != nil {
		re.Error = err.Error()
	}
	re.Profile = profile.Bytes()
	_ = json.NewEncoder(c).Encode(re) // fails if the client has given up
}
