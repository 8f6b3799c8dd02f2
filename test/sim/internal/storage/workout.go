package storage

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"dfs/blob"
	"dfs/blob/stripe"
	"dfs/fs"
	"dfs/fs/retry"
	"dfs/fs/vfs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/space"
	"dfs/raftmeta/state"
	"dfs/test/knob"
	"dfs/test/must"
	"dfs/test/sim/internal/cluster"
	"dfs/test/sim/internal/workout"
)

// upkeep has one mount, which writes only while no fault lasts.
type upkeep struct {
	*workout.Run
	nodes  *Nodes
	client *Client
	mount  *vfs.FS
	dirs   []fs.Ino // each is named by its index
	files  []storedFile
	faults sync.WaitGroup

	shortAt time.Time // when the leader last saw too little space to keep garbage for backups
}

type storedFile struct {
	fs.Name
	ino  fs.Ino
	data []byte
}

var workoutFaults = []func(Fault){Fault.StallDisks, Fault.FillDisks, Fault.FlakeDisks, Fault.ReplaceDisk, Fault.UnplugDisks,
	Fault.DrainDisk, Fault.RestartDisk, Fault.Lag, Fault.DelayRequests, Fault.Recover, Fault.CutNode, Fault.KillNode,
	Fault.KillNode, Fault.DrainNode, Fault.DrainNode}

// Workout keeps the keepers busy. It changes policies and gives each change its time, while copies rot
// and nodes fail. The usual checks judge each act.
func Workout(r *workout.Run) {
	u := &upkeep{Run: r}
	u.start()
	for range 3 {
		u.write()
	}
	r.Add("policy", 5, u.setPolicy)
	r.Add("rot", 3, func() { u.fault(0).Run(Fault.Rot) })
	r.Add("write", 1, u.write)
	r.MayAdd("class", 3, u.setClass)
	r.MayAdd("shorten", 3, u.shorten)
	r.MayAdd("compact", 1, func() { u.nodes.Compact(u.mount.Repack) })
	r.MayAdd("read", 2, u.read)
	r.MayAdd("backup", 2, u.backup)
	r.MayAdd("abandon", 2, u.abandon)
	for range 1 + r.IntN(3) {
		i := r.IntN(len(workoutFaults))
		r.Add(fmt.Sprint("fault ", i), 2, func() {
			u.nodes.AwaitUpkeep(time.Second)
			f := u.fault(cluster.Between(r.Rand, time.Second, 12*time.Second))
			u.faults.Go(func() { f.Run(workoutFaults[i]) })
			if r.Pause(2 * time.Second); r.OneIn(2) {
				u.abandon()
			}
		})
	}
	r.Repeat(func() { r.Pause(12 * time.Second) })
	if u.faults.Wait(); u.nodes.cfg.Disks > 1 && u.nodes.cfg.BalancedBytes == 0 && r.OneIn(2) {
		u.fillFastClass()
	}
	u.rest()
}

func (u *upkeep) start() {
	if u.OneIn(2) {
		for _, name := range []string{"garbagePage", "encodePage", "policyScanStep"} {
			knob.Limits[name] = 2 + u.IntN(4)
		}
	}
	u.nodes = New(u.Ctx, Config{Count: 4 + u.IntN(3), Disks: 1 + u.IntN(2), Zones: 1 + u.IntN(3), Dir: u.Dir, Failf: u.Failf,
		Code:          workout.Pick(u.Run, stripe.Code{}, stripe.Code{Data: 2, Parity: 2}),
		BalancedBytes: workout.Pick[uint64](u.Run, 0, 0, 0, 200<<10)})
	u.form()
}

// form starts the nodes and the mount.
func (u *upkeep) form() {
	c := cluster.New(u.Ctx, u.Env, cluster.Config{Level: state.NewestLevel, SessionTimeout: 10 * time.Minute, Nodes: u.nodes,
		Trash: true, Applied: u.checkBackups})
	u.nodes.Start(c)
	go retry.Every(u.Ctx, gossipEvery/2, u.watchSpace)
	link := cluster.NewLink("a")
	conn := c.Connect(link)
	u.client = u.nodes.Dial(u.Ctx, conn, link)
	u.mount = must.Get(vfs.New(u.Ctx, vfs.Config{InlineMax: -1, Hard: true, Logger: c.Logger("a"),
		Boottime: func() time.Duration { return time.Hour + c.Elapsed() }}, conn, u.client))
	u.mount.OnNodes(u.client.Update)
	for i := range 2 {
		u.dirs = append(u.dirs, must.Get(u.mount.Mkdir(u.Ctx, vfs.Caller{}, fs.RootIno, fmt.Sprint(i), 0o755)).Ino)
	}
}

func (u *upkeep) fault(lasts time.Duration) Fault {
	return Fault{Nodes: u.nodes, Pick: u.IntN, Lasts: lasts}
}

// write adds files, some of which end in the second or third chunk of their blob.
func (u *upkeep) write() {
	u.faults.Wait()
	for range 3 {
		f := storedFile{Name: fs.Name{Dir: workout.Pick(u.Run, u.dirs...), Name: fmt.Sprint(len(u.files))},
			data: u.Bytes(1 + u.IntN(workout.Pick(u.Run, 2000, 2000, 2000, 2000, 2000, 5*blob.ChunkSize/2)))}
		_, h, err := u.mount.Create(u.Ctx, vfs.Caller{}, f.Dir, f.Name.Name, 0o644, syscall.O_WRONLY)
		u.Must("error", err)
		_, err = h.Write(u.Ctx, f.data, 0)
		if err = cmp.Or(err, h.Fsync(u.Ctx, false)); fs.CodeOf(err) == fs.CodeNoSpace { // gossip may lag behind a fault
			f.data, err = nil, nil
		}
		u.Must("error", err)
		f.ino = h.Ino()
		h.Release()
		u.files = append(u.files, f)
	}
}

// shorten turns a blob into garbage, or into work for the compactor.
func (u *upkeep) shorten() {
	f := &u.files[u.IntN(len(u.files))]
	f.data = f.data[:u.IntN(2)*len(f.data)/5]
	_, err := u.mount.Setattr(u.Ctx, f.ino, fs.Setattr{Set: fs.SetSize, Size: uint64(len(f.data))})
	u.Must("error", err)
}

func (u *upkeep) setPolicy() {
	p := workout.Pick(u.Run, fs.Policy{Replicas: 2, Code: "2+1"}, fs.Policy{Replicas: 2, Code: "3+1"}, fs.Policy{Replicas: 3, Code: "2+2"},
		fs.Policy{Replicas: 2 + u.IntN(3)}, fs.Policy{Code: fs.PolicyOff}, fs.Policy{Placement: workout.Pick(u.Run, "z0", "z0,z1")},
		fs.Policy{Compress: workout.Pick(u.Run, fs.PolicyOn, fs.PolicyOff)}, fs.Policy{})
	u.nodes.commit(&command.SetPolicy{Path: workout.Pick(u.Run, "", "/0", "/1"), Policy: p, Remove: p.IsZero()})
}

func (u *upkeep) setClass() {
	u.nodes.commit(&command.SetPolicy{Path: workout.Pick(u.Run, "", "/0", "/1"), Policy: workout.Pick(u.Run, ClassPolicies...)})
}

// backup begins a backup, or ends one.
func (u *upkeep) backup() {
	if running, i := backups(u.nodes.View()), u.IntN(4); i < len(running) {
		u.endBackup(running[i])
	} else {
		u.nodes.commit(&command.OpenSession{Mount: fs.Mount{Path: fs.BackupPath, ReadOnly: true}})
	}
}

func (u *upkeep) endBackup(s state.SessionRecord) {
	u.nodes.commit(&command.EndSession{Session: s.ID, Epoch: s.Epoch})
}

func (u *upkeep) watchSpace() {
	if p := u.nodes.leader; p != nil {
		all := space.Cluster{Nodes: p.peers.nodes, Replicas: cluster.Replicas, MinReplicas: cluster.MinReplicas}
		if all.Shortage(space.LeftBySnapshots, true).Bytes > 0 {
			u.shortAt = time.Now()
		}
	}
}

// checkBackups fails the run if the log forgets a blob that was in use when a running backup began.
func (u *upkeep) checkBackups(cmd command.Command, _ *state.Reply) {
	deletion, ok := cmd.(*command.DeleteBlobs)
	if !ok || time.Since(u.shortAt) < actMax {
		return
	}
	for _, s := range backups(u.nodes.View()) {
		for _, id := range deletion.Blobs {
			if needed(u.nodes.at(uint64(s.Epoch)).View, id) != nil {
				u.Failf("garbage: the log forgets blob %v, which the backup from entry %d needs", id, s.Epoch)
			}
		}
	}
}

// read gets a part of a blob, which a node may have to compute.
func (u *upkeep) read() {
	if all := neededBlobs(u.nodes.View()); len(all) > 0 {
		b := workout.Pick(u.Run, all...)
		off := u.Uint32N(b.Length)
		_, _ = u.client.Get(blob.WithTrim(u.Ctx), &b.BlobInfo, off, 1+u.Uint32N(b.Length-off)) // Get checks its result
	}
}

// abandon stages a blob on all nodes, and aborts its transaction.
func (u *upkeep) abandon() {
	s, _, _ := u.nodes.View().Session(u.mount.Session())
	tx := blob.Tx{ID: fs.TxID{Session: s.ID, Seq: unusedNumber/2 + 2*u.nodes.index()}, Epoch: s.Epoch}
	ctx, cancel := context.WithTimeout(u.Ctx, time.Second)
	defer cancel()
	b := blob.New(fs.BlobID{Session: s.ID, Counter: tx.ID.Seq}, u.Bytes(10))
	_, _ = u.client.Stage(ctx, tx, b) // Stage checks its result
	for _, n := range slices.Clone(u.nodes.members) {
		_, _ = (&remote{u.client, n.id}).Stage(ctx, tx, b) // so does watchedStore
	}
	u.nodes.commit(&command.Abort{Tx: tx.ID, Epoch: tx.Epoch})
}

func (u *upkeep) rest() {
	u.faults.Wait()
	_ = u.mount.Sync(u.Ctx) // write has seen its errors
	for _, f := range slices.DeleteFunc(u.files, func(f storedFile) bool { return len(f.data) == 0 }) {
		var got []byte
		for _, e := range must.Get(u.nodes.View().Layout(f.ino, 0, fs.SizeMax)).Extents {
			got = append(got, u.nodes.written[e.Blob][e.BlobOff:][:e.Len]...)
		}
		if !bytes.Equal(got, f.data) {
			u.Failf("content: inode %d has other bytes than were written", f.ino)
		}
	}
	u.Must("umount", u.mount.Close(u.Ctx))
	for _, s := range backups(u.nodes.View()) {
		u.endBackup(s)
	}
	u.nodes.eventually(func() error { return u.nodes.misplacement(false) })
	if u.nodes.cfg.Zones > 1 && u.OneIn(2) { // the simulation's writers ignore zones, and a new leader looks at all blobs
		u.nodes.Failover()
		u.nodes.eventually(func() error { return u.nodes.misplacement(true) })
	}
	u.nodes.Rest()
	u.Must("fsck", u.nodes.Check())
}
