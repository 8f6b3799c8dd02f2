package atime

import (
	"testing"

	"dfs/fs"
)

func TestReads_AreRecordedUpToABound(t *testing.T) {
	r := New()
	for n := range fs.Ino(readsMax + 10) {
		r.Note(fs.Attr{Ino: n + 1}, 1)
	}
	if n := r.Len(); n != readsMax {
		t.Errorf("%d are recorded", n)
	}
	for left := readsMax; left > 0; left -= sendMax {
		if n := len(r.Take(func(fs.Ino) bool { return false })); n != sendMax {
			t.Fatalf("%d are sent at once", n)
		}
		r.Sent()
	}
	if len(r.reads) != 0 {
		t.Errorf("%d are left", len(r.reads))
	}
}

func TestReads_WhatIsSetOrLaterIsNotSent(t *testing.T) {
	r := New()
	for ino := range fs.Ino(3) {
		r.Note(fs.Attr{Ino: ino + 1}, 5)
	}
	if err := r.Forget(t.Context(), 1); err != nil { // utimes(2)
		t.Fatal(err)
	}
	r.Note(fs.Attr{Ino: 2, Mtime: 6}, 7) // read again after a change
	ops := r.Take(func(ino fs.Ino) bool { return ino == 3 })
	if len(ops) != 1 || *ops[0].(*fs.UpdateAtime) != (fs.UpdateAtime{Ino: 2, Time: 7}) {
		t.Errorf("sent: %+v", ops)
	}
	if r.Sent(); r.Len() != 1 {
		t.Errorf("%d are left", r.Len())
	}
}
