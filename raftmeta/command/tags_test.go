package command

import (
	"bytes"
	"encoding/hex"
	"errors"
	"reflect"
	"slices"
	"testing"

	"dfs/fs"
	"dfs/fs/wire"
)

// goldenExtensions has extensions() in the tagged form. Never change these lines.
var goldenExtensions = []string{
	"7e10000000000000000102010100",
	"7e010000000000000002010100",
	"7e010000000000000006070102010201610000",
	"7e2200000002010100",
	"7e2c00000000000000000000020102040104060801022f660304050c0000",
	"7e090000000002010700",
	"7e1f00000002010700",
	"7e2000000002010700",
	"7e010000000000000004010700",
	"7e010000000000000002010104010700",
	"7e1000000000000000000201010402bc0500",
	"7e0300000000000000000000000002030101020000",
}

func TestLaterFields_AreTaggedFromLevel16On(t *testing.T) {
	for n, e := range extensions() {
		data := EncodeTagged(e.extended)
		if got := hex.EncodeToString(data); got != goldenExtensions[n] {
			t.Errorf("%+v is encoded as %q, want %q", e.extended, got, goldenExtensions[n])
		}
		if got, _, err := DecodeWithOperator(WithOperator(fs.Operator{}, data)); err != nil || !reflect.DeepEqual(got, e.extended) {
			t.Errorf("%+v becomes %+v, %v", e.extended, got, err)
		}
	}
}

// withNewerField returns the tagged form in which a later version would add the field 60 at the top.
func withNewerField(code func(*wire.Coder), skippable bool) []byte {
	c := wire.Encoder([]byte{taggedMark})
	c.UseTags()
	code(c)
	field := []byte{120, 1, 7}
	if skippable {
		field[0]++
	}
	return slices.Insert(c.Bytes(), len(c.Bytes())-1, field...)
}

func TestEachCommand_CanGetATaggedField(t *testing.T) {
	for _, want := range append(commands(), &Tx{Tx: fs.Tx{Ops: ops()}}) {
		code := func(c *wire.Coder) { wireKindAndCommand(c, &want) }
		if got, err := Decode(withNewerField(code, true)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%+v with a skippable field becomes %+v, %v", want, got, err)
		}
		if _, err := Decode(withNewerField(code, false)); !errors.Is(err, ErrUnknown) {
			t.Errorf("%T with a required field: %v", want, err)
		}
	}
}

func TestCommandWithoutTaggedFields_HasOnlyItsFrozenForm(t *testing.T) {
	var cmd Command = &Tx{Tx: fs.Tx{Ops: ops()[:opsOfVersion1]}}
	if data := EncodeTagged(cmd); !bytes.Equal(data, Encode(cmd)) {
		t.Errorf("it is encoded as %x", data)
	}
	c := wire.Encoder([]byte{taggedMark})
	c.UseTags()
	wireKindAndCommand(c, &cmd)
	if _, err := Decode(c.Bytes()); !errors.Is(err, wire.ErrMalformed) {
		t.Errorf("its tagged form: %v", err)
	}
}

func TestResult_CanGetATaggedField(t *testing.T) {
	code := func(c *wire.Coder) { wireResult(c, result()) }
	if got, err := DecodeResult(withNewerField(code, true)); err != nil || !reflect.DeepEqual(got, result()) {
		t.Errorf("with a skippable field: %+v, %v", got, err)
	}
	if _, err := DecodeResult(withNewerField(code, false)); !errors.Is(err, wire.ErrUnknownTag) {
		t.Errorf("with a required field: %v", err)
	}
}

func TestReasonOfAPurge_IsOnlyInTheTaggedForm(t *testing.T) {
	want := &TendTrash{Early: true, Reason: "r", Time: 1}
	if got, err := Decode(EncodeTagged(want)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v becomes %+v, %v", want, got, err)
	}
	if data := Encode(want); !bytes.Equal(data, Encode(&TendTrash{Early: true})) {
		t.Errorf("older nodes get %x", data)
	}
}

func TestLaterFields_SurviveTheTaggedForm(t *testing.T) {
	for _, want := range []Command{
		&PutToken{Now: 1, Maker: "ops"},
		&NoteBackup{BackupStatus: fs.BackupStatus{Place: "p", CheckBackups: 20}, Remove: true},
		&NoteHistory{[]fs.HistoryEntry{{Name: "n", Seen: fs.Gravity{Severity: "s", Variant: "v", Size: 1}}, {Name: "o"}}},
	} {
		if got, err := Decode(EncodeTagged(want)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%+v becomes %+v, %v", want, got, err)
		}
	}
}
