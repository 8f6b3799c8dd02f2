package record

import (
	"encoding/hex"
	"errors"
	"hash/crc32"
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
	&Inode{}:         "10110466587733154b128a017e667e7d24004631016701451c3e02010104010307011808030115010a012b0c0243350e02685b10014a12010114013979010700",
	&ParentCount{}:   "10090302010c79010700",
	&BlobRecord{}:    "10064b464e00000001010a002a643b26017e3eea01014a01180150020201520402ca010602014300440102010179010700",
	&Counters{}:      "104b6e5f652e0b1a640114075777597b6a79010700",
	&Node{}:          "100157011a01010201010402260206015208010179010700",
	&Login{}:         "100133015301012758013bb60102020173000202fc0179010700",
	&Account{}:       "1048612d66600f010215ea01014a01180150020201520402ca01060201430004010106027c2679010700",
	&Accounting{}:    "1056703c4b6202010104014e0601740801620a011279010700",
	&Policies{}:      "10262870092a5102014879010700",
	&SessionRecord{}: "10381b5201399001015001707401520100015d011e0127010203015601002f0169aa0102014504010106017a080201580a026b0a79010700",
	&Snapshot{}:      "10010a720102020133040201590601010801010a01010c013f79010700",
	&Mirror{}:        "105d0145011a0170016fa601a4014c460102017a04029401060701015d6e640706082c01013b9c01012f01350122020201610401060602016500ae01010a01250114020201410402ee0106020107000079010700",
	&Trash{}:         "105b310d3d880102014704017a06011808010e79010700",
	&Deleted{}:       "10010a64725c2601020a014b012a02012500011304015879010700",
	&Kept{}:          "104c1b015e55593d261406316ab8010a3862584b005c6d012d0115471202010104016c070118080301750c0a01150c0241730e027c1c1001541201011401570079010700",
	&Orphan{}:        "1002014c79010700",
	&Removal{}:       "10722602011a040a014b012a02012500011379010700",
	&Emptying{}:      "104d02015879010700",
	&Token{}:         "10204e00000000000000000000000000000000000000000000000000000000000000011908a80101207b000000000000000000000000000000000000000000000000000000000000000202017879010700",
	&Deletions{}:     "10590202014979010700",
}

// notStored lists the fields that exist only in memory.
var notStored = strings.Fields(`Inode.Charged Inode.Dirty Inode.Touched Inode.Gone
	Account.Key Account.Exists Account.Limited Account.Dirty Account.Moved Account.Before Account.Name Mount.Courteous
	BlobInfo.WantedClass`)

// eachLeaf calls fn for each stored field of v that is no struct.
func eachLeaf(v reflect.Value, path string, fn func(leaf reflect.Value, path string)) {
	if v.Kind() != reflect.Struct {
		fn(v, path)
		return
	}
	for field, value := range v.Fields() {
		if !slices.Contains(notStored, v.Type().Name()+"."+field.Name) {
			eachLeaf(value, path+"."+field.Name, fn)
		}
	}
}

// fill gives a field a value that depends only on its path, so that a new field changes no other one.
func fill(v reflect.Value, path string) {
	switch n := 1 + crc32.ChecksumIEEE([]byte(path))%127; {
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		eachLeaf(v.Elem(), path, fill)
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		eachLeaf(v.Index(0), path, fill)
	case v.Kind() == reflect.String:
		v.SetString(string(rune(n)))
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.CanInt():
		v.SetInt(int64(n))
	case v.Kind() == reflect.Array:
		fill(v.Index(0), path)
	default:
		v.SetUint(uint64(n))
	}
}

func filled(kind Value) Value {
	r := blank(kind)
	eachLeaf(reflect.ValueOf(r).Elem(), "", fill)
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
		if got := hex.EncodeToString(new(Encoder).EncodeAt(LevelTags-1, g.record)); got != g.bytes {
			t.Errorf("%s is %s below LevelTags", name, got)
		}
		data, got := new(Encoder).EncodeAt(LevelTags, g.record), blank(g.record)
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

// A newer field must not change the frozen form of a record: mounts could not decode that.
func TestFrozenForms_CanBeDecodedWhicheverFieldIsSet(t *testing.T) {
	neverAlone := strings.Fields("Counters.Stats.CodedBytes Counters.LastSnapshot Account.Extra.Bytes SessionRecord.Suspension")
	for kind := range growing {
		r := blank(kind)
		eachLeaf(reflect.ValueOf(r).Elem(), reflect.TypeOf(r).Elem().Name(), func(leaf reflect.Value, path string) {
			fill(leaf, path)
			if err := Decode(EncodeFrozen(r), blank(kind)); (err != nil) != slices.Contains(neverAlone, path) {
				t.Errorf("with only %s: %v", path, err)
			}
			leaf.SetZero()
		})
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
