package cluster

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/command"
	"dfs/raftmeta/leader"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// operationTimeout and the timings in elect are the defaults of a node.
const operationTimeout = 5 * time.Second

// A file may leave the trash TrashSlack before its time, because the leader proposes each tick of that clock
// a little late. It must have left TrashLag after its time.
const (
	TrashSlack = 2 * time.Second
	TrashLag   = 2*state.TrashTick*time.Second + TrashSlack
)

// Config is what a cluster is formed with.
type Config struct {
	Level          uint64
	Trash          bool
	SessionTimeout time.Duration
	LeaseBytes     int64 // see leader.Config
	// Applied is called after each command that has succeeded, and once for each transaction.
	Applied func(command.Command, *state.Reply)
	// Elects is called just before each term but the first; it may be nil.
	Elects func()
	// Nodes takes the place of Store; it may be nil.
	Nodes Nodes
}

// Nodes are storage nodes that follow the log. Their methods must not block.
type Nodes interface {
	// Announce returns the members and their health, for the mounts.
	Announce() fs.Event
	Follow(Entry)
	Elect(*Term)
}

// Entry is a committed entry of the log.
type Entry struct {
	state.View  // after the entry
	Index, Term uint64
	Time        time.Time
	Command     command.Command
	Succeeded   bool // and is no repetition
}

// With Config.Nodes, a blob wants Replicas copies, and a commit needs MinReplicas.
const Replicas, MinReplicas = 3, 2

// Cluster is the committed state, its leader, and one storage node.
type Cluster struct {
	*Env
	Store *Store
	// Denials is the probability that a write, create or link is refused with ErrNoSpace.
	Denials float64
	// BacklogHasRoom ends the times in which mounts must write small fsyncs to storage nodes.
	BacklogHasRoom bool

	cfg   Config
	life  context.Context
	kv    *state.Memory
	index uint64
	term  *Term // the latest one

	denied map[fs.TxID]int // the index of the operation that deny has replaced, or -1
}

// New forms a cluster that runs until ctx ends.
func New(ctx context.Context, env *Env, cfg Config) *Cluster {
	c := &Cluster{Env: env, cfg: cfg, life: ctx, kv: state.NewMemory(), denied: map[fs.TxID]int{}}
	c.Store = newStore(c)
	first := &command.Init{Cluster: "sim", Time: 1, Replicas: Replicas, MinReplicas: MinReplicas, InlineMax: fs.InlineMax,
		SessionTimeout: cfg.SessionTimeout.Milliseconds()}
	if cfg.Nodes == nil {
		first.Replicas, first.MinReplicas, first.Founders = 1, 1, []fs.NodeInfo{c.Store.node()}
	}
	c.apply(first)
	c.apply(&command.EnableQuotas{})
	c.apply(&command.RaiseLevel{Level: cfg.Level})
	if cfg.Level >= state.LevelSnapshots {
		c.apply(&command.ScheduleSnapshots{})
	}
	c.elect(1)
	return c
}

// View reads the committed state.
func (c *Cluster) View() state.View { return state.NewView(c.kv) }

// Check verifies the invariants of the committed state, as dfs fsck does.
func (c *Cluster) Check() error { return state.Check(c.kv) }

// Leader returns the latest leader, which may be deposed.
func (c *Cluster) Leader() *leader.Leader { return c.term.leader }

// Propose makes one attempt to commit a command. A refusal is an error.
func (c *Cluster) Propose(ctx context.Context, cmd command.Command) error {
	o := c.term.Propose(ctx, command.EncodeTagged(cmd), nil)
	return cmp.Or(o.Err, fs.FromCode(o.Answer.Err))
}

// RaiseLevel proposes the newest feature level, as the last node of a rolling upgrade causes.
func (c *Cluster) RaiseLevel() error {
	c.Store.HasVoidVotes = c.Store.HasVoidVotes || c.cfg.Level < state.LevelVoidVotes
	return c.Leader().RaiseLevel(c.life, state.NewestLevel)
}

func (c *Cluster) apply(cmd command.Command) leader.Outcome {
	c.index++
	c.deny(cmd)
	reply := must.Get(state.Apply(c.kv, c.index, cmd))
	code, repeated := reply.Err, false
	if reply.Tx != nil {
		code, repeated = cmp.Or(code, reply.Tx.Err), reply.Tx.Index != c.index
	}
	if _, voids := cmd.(*command.VoidVotes); voids && code == fs.CodeOK {
		c.Store.loseUnlisted()
	}
	if c.term != nil && !repeated {
		c.Notef("log", "    %v: %v", describe(cmd), Verdict(fs.FromCode(code)))
		if code == fs.CodeOK {
			c.cfg.Applied(cmd, &reply)
		}
	}
	if c.cfg.Nodes != nil {
		e := Entry{state.NewView(c.kv.Clone()), c.index, 1, time.Now(), cmd, code == fs.CodeOK && !repeated}
		if c.term != nil {
			e.Term = c.term.number
		}
		c.cfg.Nodes.Follow(e)
	}
	return leader.Outcome{Answer: reply, Index: c.index}
}

// Verdict describes the result of a call.
func Verdict(err error) Lazy {
	if err == nil {
		return func() string { return "ok" }
	}
	return err.Error
}

func describe(cmd command.Command) Lazy {
	return func() string {
		tx, ok := cmd.(*command.Tx)
		if !ok {
			return strings.TrimPrefix(fmt.Sprintf("%T %.60s", cmd, fmt.Sprint(cmd)[1:]), "*command.")
		}
		var ops []string
		for _, op := range tx.Ops {
			ops = append(ops, op.Describe())
		}
		return fmt.Sprintf("tx %v [%s]", tx.ID, strings.Join(ops, "; "))
	}
}

func (c *Cluster) elect(number uint64) {
	t := &Term{c: c, number: number, kv: c.kv, index: &c.index, proposed: make(chan struct{}, 1)}
	t.ctx, t.end = context.WithCancel(c.life)
	t.leader = must.Get(leader.New(t.ctx, number, t, leader.Config{Operation: operationTimeout, Retry: 600 * time.Millisecond,
		NodesInterval: time.Second, Reap: 2 * time.Second, Steps: 400 * time.Millisecond, Trash: c.cfg.Trash,
		Backlog: backlog{c}, LeaseBytes: c.cfg.LeaseBytes, Logger: c.Logger("led")}))
	c.term = t
	if c.cfg.Nodes != nil {
		c.cfg.Nodes.Elect(t)
	}
	go t.leader.Run()
	go t.replicate()
}

// backlog has no room in one of seven seconds. The plan's steps of compaction move the inline data.
type backlog struct{ c *Cluster }

func (backlog) Add(*fs.Write)   {}
func (b backlog) HasRoom() bool { return b.c.BacklogHasRoom || time.Now().Unix()%7 != 3 }

// Failover replaces the leader. The seed chooses how many of its pending proposals are committed,
// when it notices that it is deposed, and when the next leader is elected.
func (c *Cluster) Failover() {
	old, d := c.term, c.Dice("failover")
	if old.deposed {
		return
	}
	old.deposed, old.kv, old.index = true, c.kv.Clone(), new(c.index)
	unaware := Between(d, time.Millisecond, 2*time.Second)
	time.AfterFunc(unaware, old.end)
	for _, p := range old.pending[:d.IntN(len(old.pending)+1)] {
		c.Reached[InDoubt]++
		c.apply(p.cmd)
	}
	election := Between(d, time.Millisecond, 2*time.Second)
	c.NoteDelay(nil, max(unaware, election)+retryDelay)
	if retry.Sleep(c.life, election) == nil {
		c.Notef("led", "term %d begins", old.number+1)
		if c.cfg.Elects != nil {
			c.cfg.Elects()
		}
		c.elect(old.number + 1)
	}
}

// The faults that this package counts in Env.Reached.
const (
	InDoubt  = "fault proposal committed in doubt"
	Dropped  = "fault message dropped"
	Repeated = "fault request repeated"
)
