package memleader

import (
	"context"
	"fmt"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/leader"
	"dfs/raftmeta/state"
)

// errTermOver is what the calls of an ended term get. The mount's connection repeats them in the
// next term.
var errTermOver = fmt.Errorf("the leader term is over: %w", fs.ErrUnavailable)

// memLog is the cluster's log during one term: to propose a command is to apply it.
type memLog struct {
	c    *Cluster
	term uint64
}

var _ leader.Log = memLog{}

// Local implements leader.Log.
func (l memLog) Local(fn func(v state.View, index uint64) error) error {
	l.c.mu.Lock()
	defer l.c.mu.Unlock()
	return fn(state.NewView(countedKV{l.c.kv}), l.c.index)
}

// Read implements leader.Log.
func (l memLog) Read(ctx context.Context, fn func(v state.View, index uint64) error) error {
	err := l.Local(fn)
	if over := l.ProveLeader(ctx, time.Time{}); over != nil {
		return over
	}
	return err
}

// ProveLeader implements leader.Log.
func (l memLog) ProveLeader(context.Context, time.Time) error {
	l.c.mu.Lock()
	defer l.c.mu.Unlock()
	if l.c.term != l.term {
		return errTermOver
	}
	return nil
}

// AwaitProof implements leader.Log.
func (l memLog) AwaitProof(ctx context.Context, since time.Time) error {
	return l.ProveLeader(ctx, since)
}

// Propose implements leader.Log.
func (l memLog) Propose(_ context.Context, cmd []byte, settled func(leader.Outcome)) leader.Outcome {
	o := l.apply(cmd)
	if settled != nil {
		settled(o)
	}
	return o
}

func (l memLog) apply(cmd []byte) (o leader.Outcome) {
	if len(cmd) > fs.TxBytesMax {
		return leader.Outcome{Err: fmt.Errorf("a command of %d bytes: %w", len(cmd), fs.ErrTooLarge)}
	}
	decoded, err := command.Decode(cmd)
	if err != nil {
		return leader.Outcome{Err: err}
	}
	l.c.mu.Lock()
	defer l.c.mu.Unlock()
	if l.c.term != l.term {
		return leader.Outcome{Err: errTermOver}
	}
	logEntries.Add(1)
	logBytes.Add(int64(len(cmd)))
	o.Answer, o.Err = l.c.apply(decoded)
	o.Index = l.c.index
	return o
}

// NotLeader implements leader.Log.
func (l memLog) NotLeader() error { return errTermOver }

// NextTick implements leader.Log.
func (l memLog) NextTick(period time.Duration) time.Duration { return period }

// Nodes implements leader.Log.
func (l memLog) Nodes() fs.Event { return *l.c.nodes.Load() }

// LogSpace implements leader.Log. Memory is never full.
func (l memLog) LogSpace() []leader.LogSpace { return nil }
