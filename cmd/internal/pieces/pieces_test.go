package pieces

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"testing"

	"dfs/fs"
	"dfs/test/dice"
	"dfs/test/must"
)

// plainMap is what a Tree must equal.
type plainMap map[string]string

func (m plainMap) keys() []string { return slices.Sorted(maps.Keys(m)) }

func (m plainMap) records(fn func(key, value []byte) error) error {
	for _, key := range m.keys() {
		if err := fn([]byte(key), []byte(m[key])); err != nil {
			return err
		}
	}
	return nil
}

func randomKey() string { return fmt.Sprintf("%c%07d", 'a'+dice.N(3), dice.N(10_000_000)) }

func randomMap(records int) plainMap {
	m := plainMap{}
	for len(m) < records {
		m[randomKey()] = fmt.Sprintf("%0*d", 1+dice.N(150), dice.N(10))
	}
	return m
}

// store is a place with pieces.
type store struct {
	key    Key
	pieces map[ID][]byte
	sent   int // bytes of all streams
	reads  atomic.Int64
}

func newStore(key string) *store { return &store{key: Key(key), pieces: map[ID][]byte{}} }

func (s *store) stream(m plainMap) []byte {
	var known Known
	for _, id := range slices.SortedFunc(maps.Keys(s.pieces), ID.Compare) {
		known.Add(id)
	}
	var stream bytes.Buffer
	must.Do(Send(&stream, s.key, known, m.records))
	s.sent += stream.Len()
	return stream.Bytes()
}

func (s *store) add(m plainMap) ID {
	keep := func(p Piece) error {
		if p.Content != nil {
			s.pieces[p.ID] = p.Content
		}
		return nil
	}
	upper := NewBuilder(s.key, keep)
	must.Do(Receive(bytes.NewReader(s.stream(m)), s.key, func(p Piece) error { return errors.Join(keep(p), upper.Add(p)) }))
	return must.Get(upper.Finish())
}

func (s *store) bytes() (sum int) {
	for _, content := range s.pieces {
		sum += len(content)
	}
	return sum
}

func (s *store) open(root ID) *Tree {
	return NewCache(func(id ID) ([]byte, error) {
		s.reads.Add(1)
		if s.pieces[id] == nil {
			return nil, fs.ErrCorrupt
		}
		return s.pieces[id], nil
	}).Tree(root)
}

func TestTree_EqualsAPlainMap(t *testing.T) {
	for _, records := range []int{1, 2, 100, 3000, 60_000} {
		m, s := randomMap(records), newStore("")
		m["b0000500"] = string(make([]byte, 3*leafSizes.most))
		tree, keys := s.open(s.add(m)), m.keys()
		for range 300 {
			from, to, limit := randomKey(), randomKey(), 1+dice.N(2000)
			if dice.N(2) == 0 {
				from = keys[dice.N(len(keys))]
			}
			if got := must.Get(tree.Get([]byte(from))); string(got) != m[from] {
				t.Fatalf("%s is %q, want %q", from, got, m[from])
			}
			first, _ := slices.BinarySearch(keys, from)
			end, _ := slices.BinarySearch(keys, to)
			var got []string
			must.Succeed(t, tree.Scan([]byte(from), []byte(to), func(key, value []byte) bool {
				got = append(got, string(key))
				return string(value) == m[string(key)] && len(got) < limit
			}))
			if want := keys[first:min(max(end, first), first+limit)]; !slices.Equal(got, want) {
				t.Fatalf("[%s, %s) has %d keys, want %d", from, to, len(got), len(want))
			}
		}
		walked := 0
		must.Succeed(t, tree.Walk(func(ID) bool { walked++; return true }))
		if walked != len(s.pieces) {
			t.Errorf("the walk finds %d of %d pieces", walked, len(s.pieces))
		}
	}
}

func TestFewChanges_CostFewPieces(t *testing.T) {
	m, s := randomMap(300_000), newStore("")
	s.add(m)
	sent, stored, keys := s.sent, s.bytes(), m.keys()
	m[keys[dice.N(len(keys))]] = "changed"
	m[randomKey()] = "new"
	delete(m, keys[dice.N(len(keys))])
	root := s.add(m)
	if s.sent-sent > sent/50 || s.bytes()-stored > stored/50 {
		t.Errorf("%d bytes are sent after %d, and %d are stored after %d", s.sent-sent, sent, s.bytes()-stored, stored)
	}
	if root != newStore("").add(m) {
		t.Error("the tree depends on its history")
	}
	must.Get(s.open(root).Get([]byte(keys[len(keys)/2])))
	if n := s.reads.Load(); n > 4 {
		t.Errorf("a lookup reads %d pieces", n)
	}
}

func TestKey_ChangesTheNamesAndTheSizes(t *testing.T) {
	m, one, other := randomMap(5000), newStore("one"), newStore("other")
	one.add(m)
	other.add(m)
	sizes, equal := map[int]bool{}, 0
	for id, content := range one.pieces {
		sizes[len(content)] = true
		if other.pieces[id] != nil {
			t.Errorf("both have the piece %s", id)
		}
	}
	for _, content := range other.pieces {
		if sizes[len(content)] {
			equal++
		}
	}
	if equal > len(other.pieces)/2 {
		t.Errorf("%d of %d sizes are equal", equal, len(other.pieces))
	}
}

func TestReceive_NoticesEachDamage(t *testing.T) {
	m, s := plainMap{"a1": "x", "b1": "y", "c1": "z"}, newStore("")
	s.add(plainMap{"b1": "y"})
	stream := s.stream(m)
	receive := func(stream []byte) error {
		return Receive(bytes.NewReader(stream), s.key, func(p Piece) error {
			if p.Content == nil && s.pieces[p.ID] == nil {
				return fs.ErrCorrupt
			}
			return nil
		})
	}
	must.Succeed(t, receive(stream))
	for i := range 8 * len(stream) {
		flipped := slices.Clone(stream)
		flipped[i/8] ^= 1 << (i % 8)
		if receive(flipped) == nil || receive(stream[:i/8]) == nil {
			t.Fatalf("damage at bit %d is not noticed", i)
		}
	}
}

func TestSend_OfRecordsThatFailIsIncomplete(t *testing.T) {
	var stream bytes.Buffer
	err := Send(&stream, nil, nil, func(fn func(key, value []byte) error) error {
		return errors.Join(randomMap(20_000).records(fn), fs.ErrCorrupt)
	})
	if err == nil || stream.Len() == 0 || Receive(&stream, nil, func(Piece) error { return nil }) == nil {
		t.Errorf("the stream looks complete: %v", err)
	}
}

func TestTree_FailsForGoodAfterALostPiece(t *testing.T) {
	s := newStore("")
	root := s.add(plainMap{"a1": "x", "b1": "y"})
	maps.DeleteFunc(s.pieces, func(_ ID, content []byte) bool { return content[0] == 0 && content[2] == 'b' })
	tree := s.open(root)
	err := tree.Scan(nil, []byte("b"), func(_, _ []byte) bool {
		_, _ = tree.Get([]byte("b1"))
		return true
	})
	if _, again := tree.Get([]byte("a1")); !errors.Is(err, fs.ErrCorrupt) || again == nil || tree.Err() == nil {
		t.Errorf("the scan returns %v, and the next call %v", err, again)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte("\x00\x01a\x01x\x01b\x01y"))
	f.Add(append([]byte("\x01\x01a\x14"), make([]byte, len(ID{}))...))
	f.Fuzz(func(_ *testing.T, content []byte) {
		if d, err := decode(content); err == nil {
			d.at(max(d.floor([]byte("a")), 0))
			_, _, _ = Children(content)
		}
	})
}
