package leases

import (
	"reflect"
	"slices"
	"testing"

	"dfs/fs"
)

// fakeView is a state in which some files have capabilities.
type fakeView []fs.Ino

func (v fakeView) Getxattr(ino fs.Ino, name string) ([]byte, error) {
	if name == fs.CapabilityXattr && slices.Contains(v, ino) {
		return []byte("cap"), nil
	}
	return nil, fs.ErrNoXattr
}

func TestWithoutCapabilities_RemovesThemFromWhatChangesAndHasThem(t *testing.T) {
	now := fakeView{5, 6, 7}
	removal := func(ino fs.Ino, at fs.Time) fs.Op {
		return &fs.Removexattr{Ino: ino, Name: fs.CapabilityXattr, Time: at}
	}
	for name, c := range map[string]struct {
		ops     []fs.Op
		changed []fs.Ino
		want    []fs.Op
	}{
		"a write":                  {[]fs.Op{&fs.Write{Ino: 5, Time: 1}}, []fs.Ino{5}, []fs.Op{removal(5, 1)}},
		"a write behind a mapping": {[]fs.Op{&fs.Write{Ino: 5, Time: 1}}, nil, nil},
		"a file without any":       {[]fs.Op{&fs.Write{Ino: 4, Time: 1}}, []fs.Ino{4}, nil},
		"a file that is created":   {[]fs.Op{&fs.Create{Ino: 5}, &fs.Write{Ino: 5, Time: 1}}, []fs.Ino{5}, nil},
		"a file that is not changed": {[]fs.Op{&fs.Write{Ino: 4, Time: 1},
			&fs.Setattr{Ino: 5, Set: fs.SetMode}}, []fs.Ino{4, 5, 6}, nil},
		"a chown, which the kernel has prepared": {[]fs.Op{&fs.Setattr{Ino: 5, Set: fs.SetUID}}, []fs.Ino{5}, nil},
		"two writes and a chmod: once, with the last ctime": {
			[]fs.Op{&fs.Write{Ino: 5, Time: 1}, &fs.Write{Ino: 5, Time: 2}, &fs.Setattr{Ino: 5, Set: fs.SetMode, Time: 3},
				&fs.Clone{Src: 7, Dst: 6, Time: 4}},
			[]fs.Ino{5, 6}, []fs.Op{removal(5, 3), removal(6, 4)}},
	} {
		tx := &fs.Tx{ID: fs.TxID{Session: 1, Seq: 2}, Ops: c.ops}
		got, err := WithoutCapabilities(tx, c.changed, now)
		if err != nil || len(tx.Ops) != len(c.ops) || got.ID != tx.ID {
			t.Fatalf("%s: %v, %+v", name, err, got)
		}
		if added := got.Ops[len(c.ops):]; len(added) != len(c.want) || len(added) > 0 && !reflect.DeepEqual(added, c.want) {
			t.Errorf("%s: adds %+v, want %+v", name, added, c.want)
		}
	}
}

type unreadableView struct{}

func (unreadableView) Getxattr(fs.Ino, string) ([]byte, error) { return nil, fs.ErrInternal }

func TestWithoutCapabilities_FailsIfTheyCannotBeRead(t *testing.T) {
	if _, err := WithoutCapabilities(&fs.Tx{Ops: []fs.Op{&fs.Write{Ino: 5}}}, []fs.Ino{5}, unreadableView{}); err == nil {
		t.Error("the file may keep its capabilities")
	}
}
