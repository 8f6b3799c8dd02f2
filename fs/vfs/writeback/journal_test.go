package writeback

import (
	"errors"
	"fmt"
	"testing"

	"dfs/fs"
	"dfs/test/must"
)

func TestJournal_KeepsNoFinishedJobs(t *testing.T) {
	r := newRig(t)
	for i := range 10 { // in each round, an operation needs data of the job before
		name := fmt.Sprint(i)
		n := r.create(name)
		r.write(n, make([]byte, 10_000), 0)
		r.rename(n, name, name+"x")
		j := r.journal.current()
		r.journal.close()
		r.rename(n, name+"x", name+"y")
		r.startClosed()
		<-j.done
	}
	kept := map[*job]bool{}
	var follow func(*job)
	follow = func(j *job) {
		if !kept[j] {
			kept[j] = true
			for _, p := range j.needs {
				follow(p.job)
			}
		}
	}
	if follow(r.journal.current()); len(kept) > 3 {
		t.Errorf("the open job keeps %d jobs in memory", len(kept))
	}
}

// Otherwise operations of the next session would go into the same job, and be lost with it.
func TestJournal_OfASessionThatHasEndedIsFinished(t *testing.T) {
	r := newRig(t)
	r.create("f")
	if len(r.journal.all()) == 0 {
		t.Fatal("the journal is empty")
	}
	r.client.Fenced(r.client.Session())
	must.Happen(r.t, waitMax, "the journal is empty", func() bool { return len(r.journal.all()) == 0 })
}

// The first fsync finds that its job cannot be started any more. Later operations must not go into that job.
func TestJournal_WhileTheMountClosesReportsEachLoss(t *testing.T) {
	r := newRig(t)
	first, second := r.create("first"), r.create("second")
	must.Succeed(r.t, r.Sync(t.Context()))
	r.tasks.Stop()
	for _, n := range []*Inode{first, second} {
		if _, done, err := r.Apply(t.Context(), &fs.Setattr{Ino: n.ino, Set: fs.SetMode, Time: 2}); !done || err != nil {
			t.Fatal("the operation is not in the journal, the test is void:", err)
		}
		if err := n.Flush(t.Context()); !errors.Is(err, fs.ErrClosed) {
			t.Errorf("inode %d: %v", n.ino, err)
		}
	}
}
