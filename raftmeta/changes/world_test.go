package changes

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// world is a state whose changes are recorded as on a node.
type world struct {
	t        *testing.T
	kv       *state.Memory
	feed     *Feed
	recorder *Recorder
	index    uint64
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, kv: state.NewMemory(), feed: NewFeed()}
	w.recorder = NewRecorder(w.feed)
	t.Cleanup(w.feed.Close)
	return w
}

// apply applies one log entry.
func (w *world) apply(cmds ...command.Command) []state.Reply {
	w.t.Helper()
	w.index++
	var entries []*Entry
	if w.recorder.Watching() {
		entries = append(entries, w.recorder.Entry(w.index))
	}
	var replies []state.Reply
	for _, cmd := range cmds {
		var step *Step
		if tx, ok := cmd.(*command.Tx); ok && entries != nil {
			var err error
			if step, err = entries[0].Before(state.NewView(w.kv), &tx.Tx); err != nil {
				w.t.Fatal(err)
			}
		}
		reply, err := state.Apply(w.kv, w.index, cmd)
		if err != nil {
			w.t.Fatal(err)
		}
		step.After(reply.Tx)
		replies = append(replies, reply)
	}
	if entries != nil {
		w.feed.Publish(entries, w.index)
	}
	return replies
}

// opened returns a world with a cluster that has one session, number 1.
func opened(t *testing.T) *world {
	w := newWorld(t)
	w.apply(&command.Init{Cluster: "c", Time: 1, Replicas: 1, MinReplicas: 1, InlineMax: 4096, SessionTimeout: 1000})
	w.apply(&command.OpenSession{Mount: fs.Mount{Host: "h", Path: "/mnt"}})
	return w
}

// tx returns a transaction of the session.
func (w *world) tx(seq uint64, ops ...fs.Op) *command.Tx {
	return &command.Tx{Tx: fs.Tx{ID: fs.TxID{Session: 1, Seq: seq}, Epoch: 2, Ops: ops}}
}

func (w *world) watch(ino fs.Ino, after fs.Position, subtree string) *Watcher {
	w.t.Helper()
	watcher, err := w.feed.Watch(func() uint64 { return w.index }, after, subtree, func() (fs.Ino, error) { return ino, nil })
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { _ = watcher.Close() }) // Close never fails
	return watcher
}

// told returns all changes that a watcher can get now, and whether it has missed any.
func told(t *testing.T, w *Watcher) (list []fs.Change, missing bool) {
	t.Helper()
	for {
		b := w.feed.after(w.at, messageMax)
		c := w.selectChanges(b)
		list, missing = append(list, c.List...), missing || c.Missing
		if len(b.list) == 0 {
			return list, missing
		}
	}
}

// tree maps each path to its inode, as a watcher of the whole tree knows it.
type tree map[string]fs.Ino

// follow repeats a reported change, and fails if that is impossible.
func (tr tree) follow(t *testing.T, c fs.Change) {
	t.Helper()
	switch c.Kind {
	case fs.ChangeCreate, fs.ChangeMkdir, fs.ChangeSymlink, fs.ChangeLink:
		if tr[c.Path] != 0 {
			t.Fatalf("%+v: the path exists already", c)
		}
		tr[c.Path] = c.Ino
		return
	case fs.ChangeRename:
		tr.move(t, c)
		return
	}
	if c.Path == "/" && c.Ino == fs.RootIno {
		return
	}
	if tr[c.Path] != c.Ino && !strings.HasSuffix(c.Path, "/"+unknownName) {
		t.Fatalf("%+v: the path has inode %d", c, tr[c.Path])
	}
	if c.Kind == fs.ChangeUnlink || c.Kind == fs.ChangeRmdir {
		delete(tr, c.Path)
	}
}

// move renames a path and everything below it. An exchange is reported as two renames. The first
// one keeps the other file under a temporary path, until the second one moves it.
func (tr tree) move(t *testing.T, c fs.Change) {
	t.Helper()
	const aside = "\x00"
	from := c.Path
	if tr[from] != c.Ino {
		from = aside + c.Path
	}
	if tr[from] != c.Ino {
		t.Fatalf("%+v: the path has inode %d", c, tr[c.Path])
	}
	if old := tr[c.To]; old != 0 && c.Replaced == 0 {
		tr.carry(c.To, aside+c.To)
	} else if old != c.Replaced {
		t.Fatalf("%+v: it replaces inode %d", c, old)
	}
	delete(tr, c.To)
	tr.carry(from, c.To)
}

func (tr tree) carry(from, to string) {
	for path, ino := range maps.Clone(tr) {
		if path == from || strings.HasPrefix(path, from+"/") {
			delete(tr, path)
			tr[to+strings.TrimPrefix(path, from)] = ino
		}
	}
}

// walk adds everything below dir to tr, as the state has it.
func walk(t *testing.T, v state.View, dir fs.Ino, path string, tr tree) tree {
	t.Helper()
	list, err := v.Readdir(dir, 0, fs.ReaddirMax)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range list.Entries {
		tr[path+"/"+e.Name] = e.Attr.Ino
		if e.Attr.IsDir() {
			walk(t, v, e.Attr.Ino, path+"/"+e.Name, tr)
		}
	}
	return tr
}

func paths(list []fs.Change) (out []string) {
	for _, c := range list {
		text := string(c.Kind) + " " + c.Path
		if c.To != "" {
			text += " " + c.To
		}
		out = append(out, text)
	}
	return out
}

func same(t *testing.T, what string, got []fs.Change, want ...string) {
	t.Helper()
	if !slices.Equal(paths(got), want) {
		t.Errorf("%s: reported %q, want %q", what, paths(got), want)
	}
}
