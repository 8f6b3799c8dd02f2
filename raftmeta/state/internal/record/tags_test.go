package record

import (
	"encoding/hex"
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"dfs/fs/wire"
)

// growing has each record that has tagged fields, or fixed fields that only its tagged form has. The
// text is its tagged form, with a value in every field, from withNewerField.
// A new field may only add to these lines.
var growing = map[Value]string{
	&Inode{}:         "10030405060708090a0b181a1c1e101100121301440116171802010104011a07011b0803011e1f0a012079010700",
	&ParentCount{}:   "10020302010479010700",
	&BlobRecord{}:    "100405060700000001013900140b0c0d0110112601440145014600170179010700",
	&Counters{}:      "10020304050708090a0b0c0d0f1011120e79010700",
	&Node{}:          "100132013301010201010402090a06010779010700",
	&Login{}:         "100133013401010708010a160002011879010700",
	&Account{}:       "1003040607080901020818013d013e013f000401010602121379010700",
	&Accounting{}:    "10020304050602010104010806010908010a0a010b79010700",
	&Policies{}:      "1002030405060702010879010700",
	&SessionRecord{}: "10030422014b38014d014e3e01500100014101420144010203011819000901254c0201270401010601290802012b79010700",
	&Snapshot{}:      "1001320601020201350402013679010700",
	&Mirror{}:        "10030134013501360137101214160102011a04011c06070101421315162e0079010700",
	&Trash{}:         "10020304050c02010779010700",
	&Deleted{}:       "10013203080506010207010b013c00013d79010700",
	&Kept{}:          "100203010708090a0b0c0d0e0f2022242614150016170148011a1b1c02010104011e07011f08030122230a01240079010700",
	&Orphan{}:        "1002010279010700",
	&Removal{}:       "10040302010404070108013900013a79010700",
	&Deletions{}:     "10020202010479010700",
}

// notStored lists the fields that exist only in memory.
var notStored = strings.Fields(`Inode.Charged Inode.Dirty Inode.Touched Inode.Gone
	Account.Key Account.Exists Account.Limited Account.Dirty Account.Moved Account.Before Account.Name Mount.Courteous`)

// fill gives each stored field of v another value.
func fill(v reflect.Value, last *uint64) {
	switch *last++; {
	case v.Kind() == reflect.Struct:
		for field, value := range v.Fields() {
			if !slices.Contains(notStored, v.Type().Name()+"."+field.Name) {
				fill(value, last)
			}
		}
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), last)
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), last)
	case v.Kind() == reflect.String:
		v.SetString(string(rune('0' + *last)))
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.CanInt():
		v.SetInt(int64(*last))
	default:
		v.SetUint(*last)
	}
}

func filled(kind Value) Value {
	r := blank(kind)
	fill(reflect.ValueOf(r).Elem(), new(uint64))
	if s, ok := r.(*SessionRecord); ok { // see FillDerived
		all := s.Session
		s.Session = blank(kind).(*SessionRecord).Session
		s.ID, s.Epoch, s.Root, s.Squash = all.ID, all.Epoch, all.Root, s.Owner.Scope.Squash
	}
	return r
}

// withNewerField returns the tagged form of a record to which a later version has added the field 60.
func withNewerField(r Value, add func(*wire.Coder, uint32, *uint64, func(*wire.Coder, *uint64))) []byte {
	c := wire.Encoder([]byte{taggedVersion})
	c.UseTags()
	r.wire(c)
	add(c, 60, new(uint64(7)), wire.Uint)
	c.EndTags()
	return c.Bytes()
}

func TestTaggedForm_KeepsEveryField(t *testing.T) {
	for kind, text := range growing {
		want, got := filled(kind), blank(kind)
		if err := Decode(Encode(want), got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%T:\n%+v becomes\n%+v, %v", want, want, got, err)
		}
		data := withNewerField(want, wire.Skippable)
		if hex.EncodeToString(data) != text {
			t.Errorf("%T is encoded as %x, want %s", want, data, text)
		}
		if got := blank(kind); Decode(data, got) != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%T with a skippable field:\n%+v becomes\n%+v", want, want, got)
		}
	}
}

func TestRecordWithAnUnknownRequiredField_StopsTheNode(t *testing.T) {
	for _, g := range golden {
		if err := Decode(withNewerField(g.record, wire.Required), blank(g.record)); !errors.Is(err, ErrFormat) {
			t.Errorf("%T: %v", g.record, err)
		}
	}
}

func TestLevel_ChoosesTheForm(t *testing.T) {
	for _, name := range slices.Sorted(maps.Keys(golden)) {
		g := golden[name]
		if got := hex.EncodeToString(EncodeAt(LevelTags-1, g.record)); got != g.bytes {
			t.Errorf("%s is %s below LevelTags", name, got)
		}
		data, got := EncodeAt(LevelTags, g.record), blank(g.record)
		if err := Decode(data, got); err != nil || hex.EncodeToString(EncodeFrozen(got)) != g.bytes {
			t.Errorf("%s becomes %+v, %v", name, got, err)
		}
		wantTags := !strings.HasPrefix(g.bytes, "01")
		switch g.record.(type) {
		case *Counters, *BlobRecord: // "dfs backup" of older versions reads them
			wantTags = false
		}
		if (data[0] == taggedVersion) != wantTags {
			t.Errorf("%s has the format version %d at LevelTags", name, data[0])
		}
	}
}

func TestMounts_GetOnlyFormsThatAllVersionsKnow(t *testing.T) {
	inode, err := StoredForMount[Inode](WithEra(3, Encode(filled(&Inode{}))))
	if err != nil || inode[0] != 2 {
		t.Errorf("an inode: %x, %v", inode, err)
	}
	parent, err := StoredForMount[ParentCount](Encode(filled(&ParentCount{})))
	if err != nil || parent[0] != 1 {
		t.Errorf("a parent: %x, %v", parent, err)
	}
}
