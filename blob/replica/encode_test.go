package replica

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob"
	"dfs/blob/blobtest"
	"dfs/blob/catalog"
	"dfs/blob/replica/internal/nodeset"
	"dfs/blob/replica/internal/repair"
	"dfs/blob/stripe"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// stripes returns the stripes, and fails if a node has two blobs of one.
func (w *world) stripes() []state.StripeRecord {
	w.t.Helper()
	if err := state.Check(w.truth); err != nil {
		w.t.Fatal(err)
	}
	list, err := state.NewView(w.truth).Stripes(fs.BlobID{}, 1000)
	if err != nil {
		w.t.Fatal(err)
	}
	return list
}

// newCoding returns a cluster of six nodes that codes blobs with 4+2, and eight written blobs.
func newCoding(t testing.TB) (w *world, m *writer, list []*write) {
	w = newWorld(t, six...)
	w.code = stripe.Code{Data: 4, Parity: 2}
	w.decide(&command.RaiseLevel{Level: state.LevelStripes})
	m = w.newWriter()
	for i := range 8 {
		p := m.prepare(uint64(i), []fs.NodeID{six[i%6], six[(i+1)%6], six[(i+3)%6]})
		p.decide()
		list = append(list, p)
	}
	w.catchUp()
	for _, id := range w.ids {
		if err := w.nodes[id].keeper.settler.Sweep(context.Background()); err != nil {
			t.Fatal(err)
		}
	}
	return w, m, list
}

func TestEncode_TakesHalfOfTheSpace(t *testing.T) {
	w, _, _ := newCoding(t)
	defer w.close()
	w.settle()
	if n := len(w.stripes()); n != 2 {
		t.Errorf("eight blobs are in %d stripes, want 2", n)
	}
	copies := 0
	for _, r := range w.table() {
		copies += len(r.Replicas)
	}
	if copies != 12 {
		t.Errorf("eight blobs take the space of %d, want 12", copies)
	}
}

// encodeEvery runs rounds of the leader's task, with a pause after each.
func encodeEvery(t *testing.T, k *Keeper, pause time.Duration, rounds int) {
	for range rounds {
		k.encoder.Round(t.Context())
		time.Sleep(pause)
	}
}

func TestEncode_WaitsUntilBlobsAreOld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _, _ := newCoding(t)
		defer w.close()
		k := w.nodes["a"].keeper
		k.env.CodeAfter = time.Hour
		encodeEvery(t, k, 10*time.Minute, 5)
		if n := len(w.stripes()); n != 0 {
			t.Errorf("%d stripes were made after 50 minutes", n)
		}
		time.Sleep(11 * time.Minute)
		k.encoder.Round(t.Context())
		if n := len(w.stripes()); n != 2 {
			t.Errorf("%d stripes were made after an hour, want 2", n)
		}
	})
}

// The leader looks at all blobs and stripes again only if something has changed, or if blobs are old
// enough now.
func TestEncode_WaitsForChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, m, _ := newCoding(t)
		defer w.close()
		k := w.nodes["a"].keeper
		k.env.CodeAfter = time.Hour
		day := func() (blobs, stripes int) {
			const mark = 9999 // a pass begins to count anew
			k.encoder.BlobPass.Records, k.encoder.StripePass.Records = mark, mark
			for range 24 * 6 {
				k.encoder.Round(t.Context())
				w.catchUp()
				time.Sleep(10 * time.Minute)
			}
			return mark - int(k.encoder.BlobPass.Records), mark - int(k.encoder.StripePass.Records)
		}
		day()
		day()
		if blobs, stripes := day(); blobs != 0 || stripes != 0 || len(w.stripes()) != 2 {
			t.Errorf("an idle leader has looked at all blobs again: %t; at all stripes: %t; there are %d", blobs != 0,
				stripes != 0, len(w.stripes()))
		}
		written(w, m, 4, "a", "b", "c")
		if day(); len(w.stripes()) != 3 {
			t.Errorf("four more blobs were not coded: %d stripes", len(w.stripes()))
		}
	})
}

// failing is metadata that cannot be read a few times.
type failing struct {
	Metadata
	times int
}

func (f *failing) View(fn func(state.View, catalog.Position) error) error {
	if err := f.Metadata.View(fn); err != nil || f.times == 0 {
		return err
	}
	f.times--
	return errLost
}

func TestEncode_GoesOnAfterTheMetadataCouldNotBeRead(t *testing.T) {
	w, _, _ := newCoding(t)
	defer w.close()
	k := w.nodes["a"].keeper
	k.env.Meta = &failing{k.env.Meta, 4}
	for range 5 {
		k.encoder.Round(t.Context())
	}
	if n := len(w.stripes()); n != 2 {
		t.Errorf("there are %d stripes, want 2", n)
	}
}

// Nothing changes in the metadata when a node returns.
func TestEncode_GoesOnWhenANodeReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _, _ := newCoding(t)
		defer w.close()
		k := w.nodes["a"].keeper
		w.nodes["f"].down.Store(true)
		encodeEvery(t, k, time.Minute, 10)
		w.nodes["f"].down.Store(false)
		encodeEvery(t, k, time.Minute, 10)
		if n := len(w.stripes()); n != 2 {
			t.Errorf("there are %d stripes, want 2", n)
		}
	})
}

func TestEncode_LeavesOutWhatItShould(t *testing.T) {
	for name, change := range map[string]func(w *world, k *Keeper){
		"coding is off":       func(w *world, k *Keeper) { k.env.Code = nil },
		"no blob wants it":    func(w *world, k *Keeper) { w.code = stripe.Code{} },
		"short blobs":         func(w *world, k *Keeper) { k.env.CodeBytesMin = blobLength + 1 },
		"a node is down":      func(w *world, k *Keeper) { w.nodes["f"].down.Store(true) },
		"a node is drained":   func(w *world, k *Keeper) { w.nodes["f"].drains = true },
		"a node is full":      func(w *world, k *Keeper) { w.nodes["f"].load.ReadOnly = true },
		"too few nodes":       func(w *world, k *Keeper) { w.code = stripe.Code{Data: 5, Parity: 2} },
		"this node is behind": func(w *world, k *Keeper) { w.decide(&command.DeleteBlobs{}) },
	} {
		t.Run(name, func(t *testing.T) {
			w, _, _ := newCoding(t)
			defer w.close()
			k := w.nodes["a"].keeper
			change(w, k)
			k.encoder.Round(t.Context())
			if n := len(w.stripes()); n != 0 {
				t.Errorf("%d stripes were made", n)
			}
		})
	}
}

// All blobs are on a, b and c, so one of a stripe's four must move to another node.
func TestEncode_MakesNoStripeIfADataBlobCannotBeCopied(t *testing.T) {
	w := newWorld(t, six...)
	defer w.close()
	w.decide(&command.RaiseLevel{Level: state.LevelStripes})
	list := written(w, w.newWriter(), 4, "a", "b", "c")
	w.code = stripe.Code{Data: 4, Parity: 2}
	for _, id := range six[3:] {
		for _, p := range list { // other bytes under the same id make the node refuse the copy
			if _, err := w.nodes[id].disk.Stage(t.Context(), blobtest.Tx(1, 1), blob.New(p.id, []byte("other"))); err != nil {
				t.Fatal(err)
			}
		}
	}
	w.nodes["a"].keeper.encoder.Round(t.Context())
	if n := len(w.stripes()); n != 0 {
		t.Errorf("%d stripes were made", n)
	}
}

// The blobs move while they wait for a stripe, and their old nodes still have copies.
func TestEncode_MakesNoStripeOfCopiesThatItHasNotRead(t *testing.T) {
	w := newWorld(t, six...)
	defer w.close()
	w.decide(&command.RaiseLevel{Level: state.LevelStripes})
	m, encoder := w.newWriter(), w.nodes["a"].keeper.encoder
	for i := range 4 {
		written(w, m, 1, six[i], six[(i+1)%4])
	}
	encoder.Round(t.Context()) // begins the term
	for i, r := range w.table() {
		r.Replicas = six[i : i+1]
		w.decide(&command.SetReplicas{Blob: r.ID, Remove: r.Replicas})
		encoder.Waiting, encoder.After = append(encoder.Waiting, r), r.ID
	}
	w.catchUp()
	w.code = stripe.Code{Data: 4, Parity: 2}
	encoder.Round(t.Context())
	if n := len(w.stripes()); n != 0 {
		t.Errorf("%d stripes were made", n)
	}
}

// The leader has found many blobs, and then their nodes have failed or lost them to others.
func TestEncode_ForgetsBlobsThatItCannotCode(t *testing.T) {
	w, _, _ := newCoding(t)
	defer w.close()
	k := w.nodes["a"].keeper
	k.env.Code = nil
	k.encoder.Round(t.Context()) // begins the term
	k.env.Code = func(*state.BlobRecord) stripe.Code { return w.code }
	gone := state.BlobRecord{BlobInfo: fs.BlobInfo{Length: blobLength, Replicas: []fs.NodeID{"gone"}}}
	k.encoder.Waiting, k.encoder.After = slices.Repeat([]state.BlobRecord{gone}, repair.WaitingMax), fs.BlobID{Counter: 1}
	for range 4 {
		k.encoder.Round(t.Context())
	}
	if n := len(w.stripes()); n != 2 {
		t.Errorf("%d stripes were made, want 2", n)
	}
}

// Most of the data in a stripe is removed. What is left is replicated before the parity is deleted.
func TestDissolve_ReplicatesTheRestOfASparseStripe(t *testing.T) {
	w, m, list := newCoding(t)
	defer w.close()
	w.settle()
	first := w.stripes()[0]
	var left []*write
	for _, p := range list {
		if i := slices.Index(first.Blobs, p.id); i > 1 {
			discard(w, []*write{p})
		} else if i >= 0 {
			left = append(left, p)
		}
	}
	w.code = stripe.Code{} // so that what is left is not coded again
	for range 12 {
		for _, p := range left { // at each moment any two nodes may fail
			r, _, err := state.NewView(w.truth).BlobRecord(p.id)
			if err != nil {
				t.Fatal(err)
			}
			if !r.InStripe() && len(r.Replicas) < 3 {
				t.Fatalf("the stripe has ended, and blob %s is only on %v", p.id, r.Replicas)
			}
		}
		w.round()
	}
	w.settle()
	if n := len(w.stripes()); n != 1 {
		t.Errorf("%d stripes are left, want 1", n)
	}
	m.commit(&fs.Tx{ID: m.next(), Ops: []fs.Op{&fs.Setattr{Ino: m.ino, Set: fs.SetSize}}})
	w.settle()
	if table := w.table(); len(table) != 0 {
		t.Errorf("after all data was removed, %d blobs are left", len(table))
	}
}

func TestEncode_SpreadsAStripeOverZones(t *testing.T) {
	w := newWorld(t, "a", "b", "c", "d", "e", "f", "g", "h", "i")
	defer w.close()
	for i, id := range w.ids {
		w.nodes[id].zone = string(rune('x' + i%3))
	}
	w.code = stripe.Code{Data: 4, Parity: 2}
	w.decide(&command.RaiseLevel{Level: state.LevelStripes})
	m := w.newWriter()
	for i := range 16 {
		m.prepare(uint64(i), []fs.NodeID{w.ids[i%9], w.ids[(i+1)%9], w.ids[(i+2)%9]}).decide()
	}
	w.settle() // the replicas are live
	w.round()
	w.settle()
	stripes := w.stripes()
	for _, s := range stripes {
		zones := map[string]int{}
		for _, id := range s.Blobs {
			zones[w.nodes[w.replicas(id)[0]].zone]++
		}
		if zones["x"] != 2 || zones["y"] != 2 || zones["z"] != 2 {
			t.Errorf("the blobs of a stripe are in the zones %v", zones)
		}
	}
	if len(stripes) != 4 {
		t.Errorf("16 blobs are in %d stripes, want 4", len(stripes))
	}
}

func TestEncode_MakesNoStripeWithABlobThatItsNodeLacks(t *testing.T) {
	for name, act := range map[string]func(*world){
		"":                     func(*world) {},
		"parity is not staged": func(w *world) { w.nodes["d"].failOnDisk("stage", fs.ErrNoSpace) },
		"a kept copy is damaged": func(w *world) {
			for _, r := range w.table() { // two nodes keep a blob, so a or b is one of them
				w.nodes["a"].disk.Damage(r.ID, 3)
				w.nodes["b"].disk.Damage(r.ID, 3)
			}
		},
	} {
		w := newWorld(t, six[:4]...)
		w.decide(&command.RaiseLevel{Level: state.LevelStripes})
		written(w, w.newWriter(), 2, six[:3]...)
		w.code = stripe.Code{Data: 2, Parity: 2}
		act(w)
		if w.nodes["a"].keeper.encoder.Round(t.Context()); (len(w.stripes()) == 1) != (name == "") {
			t.Errorf("%q: %d stripes were made", name, len(w.stripes()))
		}
		w.close()
	}
}

// The repair and the encoder could stage the blob on the same node, and one could drop the other's copy.
func TestEncode_LeavesABlobAloneWhileItIsMoved(t *testing.T) {
	w := newWorld(t, six[:5]...)
	defer w.close()
	w.decide(&command.RaiseLevel{Level: state.LevelStripes})
	written(w, w.newWriter(), 2, six[:3]...)
	k := w.nodes["a"].keeper
	w.code, w.nodes["c"].drains = stripe.Code{Data: 2, Parity: 2}, true
	var hasTried atomic.Bool
	w.at = func(step string) error {
		if step == "keeper.task.send.after" && !hasTried.Swap(true) {
			k.encoder.Round(t.Context())
		}
		return nil
	}
	if k.repairer.Round(t.Context()); !hasTried.Load() || len(w.stripes()) > 0 {
		t.Errorf("a move has run: %t; %d stripes were made meanwhile", hasTried.Load(), len(w.stripes()))
	}
}

func TestDissolve_KeepsTheParityUntilAllReplicasAreSound(t *testing.T) {
	for name, act := range map[string]func(*world, fs.BlobID){
		"":                     func(*world, fs.BlobID) {},
		"a replica is damaged": func(w *world, id fs.BlobID) { w.nodes[w.replicas(id)[2]].disk.Damage(id, 3) },
		"a node loses its disk after the check": func(w *world, id fs.BlobID) {
			w.proposed = func(command.Command) { w.decide(&command.VoidVotes{Node: w.replicas(id)[0]}) }
		},
	} {
		for _, i := range []int{0, 3} {
			synctest.Test(t, func(t *testing.T) {
				w, ids := newStripe(t)
				k := w.nodes["a"].keeper
				w.setPolicy(fs.Policy{Code: fs.PolicyOff})
				k.encoder.Round(t.Context())
				repairFor(t, w, 5*time.Second)
				act(w, ids[i])
				if k.encoder.Round(t.Context()); (len(w.stripes()) == 0) != (name == "") {
					t.Errorf("%q, blob %d: %d stripes are left", name, i, len(w.stripes()))
				}
			})
		}
	}
}

func TestEncode_TriesAgainAfterAFailedTask(t *testing.T) {
	w, _, _ := newCoding(t)
	defer w.close()
	for _, err := range []error{errLost, nil} {
		w.at = func(string) error { return err }
		w.nodes["a"].keeper.encoder.Round(t.Context())
	}
	if n := len(w.stripes()); n != 2 {
		t.Errorf("there are %d stripes, want 2", n)
	}
}

// A node would keep a copy that a repair has staged until the next term, if the stripe removed it.
func TestEncode_WaitsUntilTheReplicasThatItRemovesAreLive(t *testing.T) {
	w := newWorld(t, six[:4]...)
	defer w.close()
	w.decide(&command.RaiseLevel{Level: state.LevelStripes})
	id := written(w, w.newWriter(), 2, six[:3]...)[1].id
	for _, n := range six[:3] {
		must.Get(w.nodes[n].disk.Stage(t.Context(), repairLabel, blobOf(id)))
	}
	w.code = stripe.Code{Data: 2, Parity: 2}
	for want := range 2 {
		if w.nodes["a"].keeper.encoder.Round(t.Context()); len(w.stripes()) != want {
			t.Errorf("%d stripes were made, want %d", len(w.stripes()), want)
		}
		for _, n := range w.nodes {
			must.Succeed(t, n.keeper.settler.Sweep(t.Context()))
		}
	}
}

func TestEncode_MakesNoStripeIfAnyOfItsBlobsHasMoved(t *testing.T) {
	for moved := -1; moved < 2; moved++ {
		w := newWorld(t, six[:5]...)
		w.decide(&command.RaiseLevel{Level: state.LevelStripes})
		m, leader := w.newWriter(), w.nodes["a"]
		leader.pool.WriteOrder = func(nodes []fs.NodeInfo) []fs.NodeInfo { return nodes }
		written(w, m, 1, "a", "e")
		written(w, m, 1, "b", "e")
		encoder := leader.keeper.encoder
		encoder.Round(t.Context()) // begins the term
		for i, r := range w.table() {
			change := &command.SetReplicas{Blob: r.ID, Remove: []fs.NodeID{"e"}}
			if r.Replicas = six[i : i+1]; i == moved {
				change.Remove = r.Replicas
			}
			w.decide(change)
			encoder.Waiting, encoder.After = append(encoder.Waiting, r), r.ID
		}
		w.catchUp()
		w.code = stripe.Code{Data: 2, Parity: 2}
		if encoder.Round(t.Context()); (len(w.stripes()) == 1) != (moved < 0) {
			t.Errorf("blob %d has moved, and %d stripes were made", moved, len(w.stripes()))
		}
		w.close()
	}
}

func TestEncode_IsNotHeldUpByALostBlob(t *testing.T) {
	w := newWorld(t, six[:4]...)
	defer w.close()
	w.decide(&command.RaiseLevel{Level: state.LevelStripes})
	lost := written(w, w.newWriter(), 3, six[:3]...)[0].id
	for _, n := range w.nodes {
		must.Succeed(t, n.disk.Delete(t.Context(), []fs.BlobID{lost}))
	}
	w.code = stripe.Code{Data: 2, Parity: 2}
	if encodeEvery(t, w.nodes["a"].keeper, 0, 4); len(w.stripes()) != 1 {
		t.Errorf("%d stripes were made of the other two blobs", len(w.stripes()))
	}
}

func TestEncode_ProposesAStripeOnlyIfItIsUsefulAndAllowed(t *testing.T) {
	for _, obstacle := range []string{"", "mostly unused blobs", "an old member", "a pause"} {
		w := newWorld(t, six[:4]...)
		m, k, hasProposed := w.newWriter(), w.nodes["a"].keeper, false
		level := &command.RaiseLevel{Level: state.LevelStripes}
		switch obstacle {
		case "mostly unused blobs":
			m.blobs = longBlobs
		case "an old member":
			level.Level--
		case "a pause":
			k.SetRepair(fs.RepairSettings{PausedUntil: fs.TimeOf(time.Now().Add(time.Hour))})
		}
		w.decide(level)
		written(w, m, 2, six[:3]...)
		w.code, w.proposed = stripe.Code{Data: 2, Parity: 2}, func(command.Command) { hasProposed = true }
		if k.encoder.Round(t.Context()); hasProposed != (obstacle == "") {
			t.Errorf("%q: a stripe was proposed: %t", obstacle, hasProposed)
		}
		w.close()
	}
}

func TestDissolve_ReachesTheStripesAfterTheFirstPage(t *testing.T) {
	w := newWorld(t, six[:4]...)
	defer w.close()
	w.decide(&command.RaiseLevel{Level: state.LevelStripes})
	const stripes = 1025
	m := w.newWriter()
	var last *write
	for i := range uint64(stripes) { // only the metadata has the blobs
		c := &command.MakeStripe{}
		for j := range uint64(2) {
			last = m.prepare(2*i+j, nil)
			last.voters = six[:2]
			last.decide()
			c.Data = append(c.Data, command.SetReplicas{Blob: last.id, Remove: six[j : j+1]})
			c.Sums = append(c.Sums, nodeset.EncodeSums(blobOf(last.id).Sums))
			c.Parity = append(c.Parity, blobOf(fs.BlobID{Session: fs.ParitySession, Counter: last.id.Counter}).Info(six[2+j:3+j]))
		}
		must.Succeed(t, fs.FromCode(w.decide(c).Err))
	}
	discard(w, []*write{last})
	encodeEvery(t, w.nodes["a"].keeper, 0, 2)
	if !must.Get(state.NewView(w.truth).Stripes(fs.BlobID{}, stripes))[stripes-1].Dissolving {
		t.Error("the last stripe stays, although half of it is unused")
	}
}

func TestDissolve_KeepsTheParityWhileABlobLacksAReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, ids := newStripe(t)
		k := w.nodes["a"].keeper
		w.setPolicy(fs.Policy{Code: fs.PolicyOff})
		k.encoder.Round(t.Context())
		repairFor(t, w, 5*time.Second)
		w.decide(&command.SetReplicas{Blob: ids[1], Remove: w.replicas(ids[1])[:1]})
		w.catchUp()
		w.proposed = func(cmd command.Command) { t.Errorf("the leader proposes %+v", cmd) }
		k.encoder.Round(t.Context())
	})
}
