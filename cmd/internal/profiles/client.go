package profiles

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"

	"dfs/cmd/internal/peercred"
)

// Any user can open a socket with our prefix, so a client bounds what it reads, in bytes.
const (
	nameMax  = 32 << 10
	replyMax = 256 << 20
)

// Process is a running program that offers profiles.
type Process struct {
	PID  int
	UID  uint32
	Name string // as the process gives it; empty if it has not replied

	socket string
}

// List returns the processes that offer profiles to this user. It waits for their names until ctx
// ends.
func List(ctx context.Context) ([]Process, error) {
	sockets, err := peercred.Sockets(socketPrefix)
	if err != nil {
		return nil, fmt.Errorf("look for processes: %w", err)
	}
	list := make([]Process, len(sockets))
	var asking sync.WaitGroup
	for i, socket := range sockets {
		asking.Go(func() {
			// It fails for processes of other users, and for those that have ended.
			_ = connect(ctx, socket, func(_ net.Conn, p Process) error { list[i] = p; return nil })
		})
	}
	asking.Wait()
	slices.SortFunc(list, func(a, b Process) int { return cmp.Compare(a.PID, b.PID) })
	return slices.DeleteFunc(list, func(p Process) bool { return p.socket == "" }), nil
}

// Profile waits for a profile of the process.
func (p Process) Profile(ctx context.Context, r Request) ([]byte, error) {
	if p.Name == "" {
		return nil, fmt.Errorf("process %d does not reply; is it stopped?", p.PID)
	}
	var re reply
	err := connect(ctx, p.socket, func(c net.Conn, _ Process) error {
		if err := json.NewEncoder(c).Encode(r); err != nil {
			return err
		}
		return json.NewDecoder(io.LimitReader(c, replyMax)).Decode(&re)
	})
	switch {
	case errors.Is(err, io.EOF):
		return nil, fmt.Errorf("process %d has ended before the profile was complete", p.PID)
	case err != nil:
		return nil, fmt.Errorf("get a profile of process %d: %w", p.PID, cmp.Or(ctx.Err(), err))
	case re.Error != "":
		return nil, fmt.Errorf("process %d replies: %q", p.PID, re.Error)
	}
	return re.Profile, nil
}

func connect(ctx context.Context, socket string, use func(net.Conn, Process) error) error {
	c, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: socket})
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	peer, err := peercred.Of(c)
	if err != nil {
		return err
	}
	p := Process{PID: int(peer.Pid), UID: peer.Uid, socket: socket}
	if err := json.NewDecoder(io.LimitReader(c, nameMax)).Decode(&p.Name); err != nil && ctx.Err() == nil {
		return err
	}
	return use(c, p)
}
