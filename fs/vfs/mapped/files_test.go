package mapped

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"dfs/fs"
	"dfs/fs/vfs/session"
)

// What a program has stored under a session that has ended is lost. It must not replace what others
// have stored since.
func TestPages_OfAFencedSessionAreNotWrittenBack(t *testing.T) {
	m := NewFiles()
	r := session.New(fs.Session{ID: 1})
	m.BeginRead(5, 0)
	m.Given(5, &Read{Session: r, Length: PageSize, Covered: true})
	if _, err := m.Changed(5, 0, []byte{1}); err != nil {
		t.Fatal(err)
	}
	session.NewCurrent(r).Drop(r)
	_, err := m.Changed(5, 0, []byte{2})
	if !errors.Is(err, fs.ErrFenced) {
		t.Errorf("got %v", err)
	}
}

// The kernel may be slow to remove pages. They stay old even if it reads others under the next
// session.
func TestPages_OfAFencedSessionAreNotWrittenBackUnderTheNext(t *testing.T) {
	for _, alone := range []bool{true, false} {
		m := NewFiles()
		read := func(r *session.Session, fill, page uint64) (drop bool) {
			m.BeginRead(5, fill)
			return m.Given(5, &Read{Session: r, Moment: fill, Off: page * PageSize, Length: PageSize,
				Covered: true, Alone: alone})
		}
		old, next := session.New(fs.Session{ID: 1}), session.New(fs.Session{ID: 2})
		if read(old, 0, 0) || read(old, 0, 1) {
			t.Fatal("pages of one session are to be dropped")
		}
		session.NewCurrent(old).Drop(old)
		if !read(next, 1, 1) {
			t.Error("nobody drops the old pages")
		}
		_, err := m.Changed(5, 0, []byte{1})
		if !errors.Is(err, fs.ErrFenced) {
			t.Errorf("got %v", err)
		}
		if list, err := m.Changed(5, PageSize, []byte{1}); err != nil || len(list) != 1 {
			t.Errorf("of the new session's page %v is written: %v", list, err)
		}
		m.Dropped(5, 1) // a removal that began before the last read
		_, err = m.Changed(5, 0, []byte{1})
		if !errors.Is(err, fs.ErrFenced) {
			t.Errorf("got %v", err)
		}
		read(next, 2, 2)
		m.Dropped(5, 2)
		if read(next, 2, 0) {
			t.Error("the old pages are gone, and are to be dropped again")
		}
		if _, err := m.Changed(5, 0, []byte{1}); err != nil {
			t.Error(err)
		}
	}
}

// The result must be the same as that of a comparison byte by byte.
func TestTwins_TellWhichBytesWereStored(t *testing.T) {
	const ino, size = 5, 3*PageSize + 100
	for seed := range 200 {
		rng := rand.New(rand.NewPCG(uint64(seed), 0))
		m := NewFiles()
		was := make([]byte, size)
		for i := range was {
			was[i] = byte(rng.Int())
		}
		m.BeginRead(ino, 0)
		m.Given(ino, &Read{Data: [][]byte{was}, Length: 4 * PageSize})
		is := append([]byte(nil), was...)
		for range 5 {
			if from := rng.IntN(size); rng.IntN(3) == 0 {
				to := from + rng.IntN(size-from)
				m.Zeroed(ino, uint64(from), uint64(to))
				clear(was[from:to])
				clear(is[from:to])
			}
			for range rng.IntN(20) {
				is[rng.IntN(size)] = byte(rng.Int())
			}
			list, err := m.Changed(ino, 0, is)
			if err != nil {
				t.Fatal(err)
			}
			marked := make([]bool, size)
			for _, s := range list {
				for i := s.From; i < s.To; i++ {
					marked[i] = true
				}
			}
			for i := range is {
				if marked[i] != (is[i] != was[i]) {
					t.Fatalf("seed %d: at %d %d became %d, and marked is %v", seed, i, was[i], is[i], marked[i])
				}
			}
			copy(was, is)
		}
		if m.Dropped(ino, 1); m.bytes != 0 || len(m.files) != 0 {
			t.Fatalf("%d bytes are left of %d files", m.bytes, len(m.files))
		}
	}
}

func TestOldPage_UndoesNoStepOfALongCall(t *testing.T) {
	const from = 100
	m := NewFiles()
	m.BeginRead(5, 0)
	for step := range uint64(2 * replacedMax) {
		m.Replaced(5, from+step*PageSize, PageSize)
	}
	got, err := m.Changed(5, 0, make([]byte, PageSize))
	if err != nil || len(got) != 1 || got[0] != (fs.Range{To: from}) {
		t.Errorf("%v is written back: %v", got, err)
	}
}

func TestPages_OfAFencedSessionAreNotWrittenBackByTheNextProcess(t *testing.T) {
	m, old := NewFiles(), session.New(fs.Session{ID: 1})
	m.BeginRead(5, 0)
	m.Given(5, &Read{Session: old, Length: PageSize, Covered: true})
	session.NewCurrent(old).Drop(old)
	next := NewFiles()
	next.Restore(session.New(fs.Session{ID: 2}), &m.Save()[0], false)
	if _, err := next.Changed(5, 0, []byte{1}); !errors.Is(err, fs.ErrFenced) {
		t.Errorf("got %v", err)
	}
}

// readPage gives the kernel a page of file 5 that is full of ones.
func readPage(m *Files, page uint64, r Read) {
	defer m.BeginRead(5, r.Moment)()
	r.Off, r.Length, r.Data = page*PageSize, PageSize, [][]byte{ones(1)}
	m.Given(5, &r)
}

func ones(pages int) []byte { return bytes.Repeat([]byte{1}, pages*PageSize) }

func wantChanged(t *testing.T, m *Files, p []byte, want ...fs.Range) {
	t.Helper()
	if got, err := m.Changed(5, 0, p); err != nil || !slices.Equal(got, want) {
		t.Errorf("%v is written back, want %v: %v", got, want, err)
	}
}

func TestPage_OutlastsARemovalThatBeganBeforeItsRead(t *testing.T) {
	m := NewFiles()
	readPage(m, 0, Read{Moment: 2})
	readPage(m, 1, Read{Moment: 1, Covered: true}) // it has waited in a queue
	if m.Dropped(5, 2); !m.MayBeStale(5) {
		t.Error("the page without a lease counts as current")
	}
	wantChanged(t, m, ones(1))
}

func TestPageThatIsReadAgainAlone_HasNoOldTwin(t *testing.T) {
	m := NewFiles()
	readPage(m, 0, Read{})
	readPage(m, 0, Read{Alone: true})
	wantChanged(t, m, ones(1), fs.Range{To: PageSize})
}

func TestWriteBack_IsRefusedIfAnyOfItsPagesIs(t *testing.T) {
	m := NewFiles()
	readPage(m, 0, Read{})
	readPage(m, 1, Read{Alone: true})
	m.RefuseWithoutTwins(5)
	m.AddTwins(5, ones(2)) // too late
	if _, err := m.Changed(5, 0, ones(2)); !errors.Is(err, fs.ErrFenced) {
		t.Errorf("got %v", err)
	}
}

func TestBytesOfAWrite_AreNoStoresInAnyOfItsPages(t *testing.T) {
	m, written := NewFiles(), make([]byte, 2*PageSize)
	readPage(m, 0, Read{})
	readPage(m, 1, Read{})
	m.Wrote(5, 0, written)
	wantChanged(t, m, written)
}

func TestAddTwins_KeepsTheTwinsThatExist(t *testing.T) {
	m := NewFiles()
	readPage(m, 0, Read{})
	m.AddTwins(5, make([]byte, PageSize))
	wantChanged(t, m, ones(1))
}

func TestOldPage_KeepsItsStoresAroundTheNewestCall(t *testing.T) {
	m := NewFiles()
	readPage(m, 0, Read{Alone: true})
	for i := range uint64(replacedMax) {
		m.Replaced(5, (1+i)*PageSize, 1)
	}
	m.Replaced(5, 10, 10)
	wantChanged(t, m, ones(1), fs.Range{To: 10}, fs.Range{From: 20, To: PageSize})
}

func TestNextProcess_KnowsTheTwinsAndTheStalePages(t *testing.T) {
	m, next := NewFiles(), NewFiles()
	readPage(m, 0, Read{})
	next.Restore(nil, &m.Save()[0], false)
	if !next.MayBeStale(5) {
		t.Error("the page without a lease counts as current")
	}
	wantChanged(t, next, ones(1))
}

func TestPagesWithoutTwins_StayRefusedUnderTheNextProcess(t *testing.T) {
	for name, refuse := range map[string]func(*Files, *session.Session){
		"their session has ended": func(_ *Files, s *session.Session) { session.NewCurrent(s).Drop(s) },
		"their lease is released": func(m *Files, _ *session.Session) { m.RefuseWithoutTwins(5) },
	} {
		m, next, s := NewFiles(), NewFiles(), session.New(fs.Session{ID: 1})
		readPage(m, 0, Read{Session: s, Alone: true})
		refuse(m, s)
		next.Restore(session.New(fs.Session{ID: 2}), &m.Save()[0], false)
		if _, err := next.Changed(5, 0, ones(1)); !errors.Is(err, fs.ErrFenced) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestWriteBack_SkipsExactlyTheRangesOfEachCall(t *testing.T) {
	m := NewFiles()
	readPage(m, 0, Read{Alone: true})
	m.Replaced(5, 10, 10)
	m.Replaced(5, 30, 10)
	m.Replaced(5, 50, 10)
	m.Refreshed(5, 32, 2)
	wantChanged(t, m, ones(1), fs.Range{To: 10}, fs.Range{From: 20, To: 30}, fs.Range{From: 32, To: 34},
		fs.Range{From: 40, To: 50}, fs.Range{From: 60, To: PageSize})
}

func TestWriteBackWithinAPage_IsComparedAtItsOffset(t *testing.T) {
	m := NewFiles()
	m.BeginRead(5, 0)()
	m.Given(5, &Read{Length: PageSize, Data: [][]byte{{1, 2}}})
	if got, err := m.Changed(5, 1, []byte{2, 3}); err != nil || !slices.Equal(got, []fs.Range{{From: 2, To: 3}}) {
		t.Errorf("%v is written back: %v", got, err)
	}
}

func TestAddedTwins_LastUntilThePagesAreDropped(t *testing.T) {
	m := NewFiles()
	readPage(m, 0, Read{Moment: 2, Alone: true})
	m.AddTwins(5, ones(1))
	m.Dropped(5, 2)
	wantChanged(t, m, ones(1))
}

func TestAddedTwinsAndRestoredPages_EndWithTheirSession(t *testing.T) {
	m, next, s := NewFiles(), NewFiles(), session.New(fs.Session{ID: 1})
	readPage(m, 0, Read{Session: s, Alone: true})
	next.Restore(s, &m.Save()[0], false)
	m.AddTwins(5, ones(1))
	session.NewCurrent(s).Drop(s)
	for name, files := range map[string]*Files{"added": m, "restored": next} {
		if _, err := files.Changed(5, 0, ones(1)); !errors.Is(err, fs.ErrFenced) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestWriteBack_KeepsStoresThatAreApartFromACall(t *testing.T) {
	m, page := NewFiles(), ones(1)
	readPage(m, 0, Read{})
	m.Replaced(5, 10, 10)
	page[0], page[15], page[30] = 2, 2, 2
	wantChanged(t, m, page, fs.Range{To: 1}, fs.Range{From: 30, To: 31})
}
