package reservation

import (
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
)

func additionTo(ino fs.Ino, bytes uint64) *fs.Addition {
	return &fs.Addition{Ino: ino, UID: new(uint32), Usage: fs.Usage{Bytes: bytes}}
}

func TestReservation_EndsWithItsTimeACloneOrAReset(t *testing.T) {
	for name, end := range map[string]func(*Table){
		"time":  func(*Table) { time.Sleep(time.Second) },
		"clone": func(table *Table) { table.Decided([]fs.Op{&fs.Clone{}}) },
		"reset": (*Table).Reset,
	} {
		synctest.Test(t, func(t *testing.T) {
			table, add := New(), additionTo(2, 1)
			if !table.LearnAndTake(add, &fs.Reservation{Bytes: 10}, time.Now().Add(time.Second)) {
				t.Fatal("the reservation cannot be used")
			}
			if end(table); table.LearnAndTake(add, &fs.Reservation{}, time.Now().Add(time.Second)) {
				t.Errorf("%s: the reservation is still used", name)
			}
		})
	}
}

func TestMove_IsPaidOnlyWithinOneTreeThatIsKnownAndNotBeingCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := New()
		for ino, reply := range map[fs.Ino]fs.Reservation{
			2: {Tree: 2}, 3: {Tree: 2}, 4: {Tree: 4}, 5: {Tree: 2, Counting: true},
		} {
			table.LearnAndTake(additionTo(ino, 0), &reply, time.Now().Add(time.Second))
		}
		paid := func(from, to fs.Ino) bool {
			_, paid := table.Pay([]fs.Op{&fs.Rename{Parent: from, NewParent: to}}, nil)
			return paid
		}
		if within, across, counted := paid(2, 3), paid(2, 4), paid(5, 2); !within || across || counted {
			t.Errorf("within a tree %v, across two %v, during a scan %v", within, across, counted)
		}
		if time.Sleep(time.Second); paid(2, 3) {
			t.Error("the trees are still known")
		}
	})
}
