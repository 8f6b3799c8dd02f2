package command

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"dfs/fs"
	"dfs/fs/wire"
	"dfs/test/dice"
)

func TestCommand_DecodesWhatWasEncoded(t *testing.T) {
	for _, want := range commands() {
		got, err := Decode(EncodeTagged(want))
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%T: %+v, %v; want %+v", want, got, err, want)
		}
		empty := reflect.New(reflect.TypeOf(want).Elem()).Interface().(Command)
		if got, err := Decode(Encode(empty)); err != nil || !reflect.DeepEqual(got, empty) {
			t.Errorf("the empty %T: %+v, %v", empty, got, err)
		}
	}
	if got, err := DecodeResult(EncodeResult(result())); err != nil || !reflect.DeepEqual(got, result()) {
		t.Errorf("result: %+v, %v", got, err)
	}
}

func TestCommand_RandomTransactionsAreDecoded(t *testing.T) {
	dice.Check(t, func(t *rapid.T) {
		want := randomTx(t)
		got, err := Decode(Encode(want))
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%+v, %v; want %+v", got, err, want)
		}
	})
}

// All fields of the samples are set, so that the round-trip test notices a field that a codec
// forgets.
func TestSamples_HaveAValueInEveryField(t *testing.T) {
	seen := map[reflect.Type]bool{}
	for _, cmd := range commands() {
		filled(t, reflect.ValueOf(cmd).Elem(), fmt.Sprintf("%T", cmd))
		seen[reflect.TypeOf(cmd)] = true
	}
	for _, op := range ops() {
		filled(t, reflect.ValueOf(op).Elem(), fmt.Sprintf("%T", op))
	}
	for k := range kind(len(commandTypes)) {
		cmd := newCommand(k)
		if cmd == nil {
			continue
		}
		if !seen[reflect.TypeOf(cmd)] || kind(kindIn(commandTypes, cmd)) != k {
			t.Errorf("%T has no sample or another kind", cmd)
		}
	}
	for n, op := range ops() {
		if kindOf(op) != opKind(n+1) || reflect.TypeOf(newOp(opKind(n+1))) != reflect.TypeOf(op) {
			t.Errorf("%T is of kind %d", op, kindOf(op))
		}
	}
	if newOp(opKind(len(ops())+1)) != nil {
		t.Error("an operation has no sample")
	}
}

// filled fails if a field is zero, except for fields that codecs leave out on purpose.
func filled(t *testing.T, v reflect.Value, path string) {
	t.Helper()
	leftOut := map[string]bool{"*command.PutNode.Node.State": true, "*command.PutNode.Node.Load": true,
		"*command.PutNode.Node.Directory": true,
		"*command.PutNode.Node.Level":     true, "*command.PutNode.Node.Term": true, "*command.PutNode.Node.Metadata": true,
		"*command.PutNode.Node.Draining":       true,
		"*command.OpenSession.Mount.Courteous": true,
		// TestWitness_IsOnlyInTheTaggedForm has this.
		"*command.PutNode.Node.Witness": true,
		// TestLaterFields_SurviveTheTaggedForm has these.
		"*command.NoteBackup.BackupStatus.CheckBackups": true, "*command.PutToken.Maker": true,
		// TestTaggedForm_KeepsEveryField of package record has these.
		"*command.SetMirror.Mirror.Policies": true, "*command.PutAccount.Account.User": true,
		// TestReasonOfAPurge_IsOnlyInTheTaggedForm has these.
		"*command.TendTrash.Reason": true, "*command.TendTrash.Time": true,
		// TestCommand_OptionalFieldsOnlyExtendTheEncoding has these.
		"*command.SetMirror.Mirror.Checked":       true,
		"*command.SetMirror.Mirror.BackupMark":    true,
		"*command.SetMirror.Mirror.Damaged":       true,
		"*command.SetBlobPolicies.Again":          true,
		"*command.SetReplicas.CheckedAfter":       true,
		"*command.MakeStripe.CheckedAfter":        true,
		"*command.DissolveStripe.CheckedAfter":    true,
		"*command.Tx.Tx.StagedAfter":              true,
		"*command.Tx.Tx.Actors":                   true,
		"*command.Tx.Acknowledged":                true,
		"*command.OpenSession.Owner.Scope.Squash": true, "*command.SetQuota.Of.Group": true, "*command.SetQuota.Of.GID": true,
		"*command.PutAccount.Account.CertificatesFrom": true}
	for n := range v.NumField() {
		name, f := path+"."+v.Type().Field(n).Name, v.Field(n)
		switch {
		case leftOut[name]:
		case f.IsZero():
			t.Errorf("%s is zero", name)
		case f.Kind() == reflect.Struct:
			filled(t, f, name)
		}
	}
}

// extension is a command without and with fields that came after its first version.
type extension struct{ plain, extended Command }

func extensions() []extension {
	return []extension{
		{&SetQuota{Remove: true}, &SetQuota{Remove: true, Of: fs.QuotaOf{Group: true}}},
		{&Tx{}, &Tx{Acknowledged: true}},
		{&Tx{}, &Tx{Tx: fs.Tx{Actors: fs.Actors{{From: 1, Actor: fs.Actor{Known: true, UID: 2, Account: "a"}}}}}},
		{&SetBlobPolicies{}, &SetBlobPolicies{Again: true}},
		{&SetMirror{}, &SetMirror{fs.Mirror{Checked: 1, BackupMark: 2,
			Damaged: &[]fs.UncopiedFile{{Path: "/f", Ino: 3, Blob: fs.BlobID{Session: 4, Counter: 5}, Before: 6}}}}},
		{&SetReplicas{}, &SetReplicas{CheckedAfter: 7}},
		{&MakeStripe{}, &MakeStripe{CheckedAfter: 7}},
		{&DissolveStripe{}, &DissolveStripe{CheckedAfter: 7}},
		{&Tx{}, &Tx{Tx: fs.Tx{StagedAfter: 7}}},
		{&Tx{Acknowledged: true}, &Tx{Tx: fs.Tx{StagedAfter: 7}, Acknowledged: true}},
		{&SetQuota{}, &SetQuota{Of: fs.QuotaOf{Group: true, GID: 700}}},
		{&OpenSession{}, &OpenSession{Owner: fs.Owner{Scope: fs.Scope{Squash: fs.Squash{All: true, UID: 1, GID: 2}}}}},
	}
}

func TestCommand_OptionalFieldsOnlyExtendTheEncoding(t *testing.T) {
	for _, c := range extensions() {
		data := Encode(c.extended)
		if got, err := Decode(data); err != nil || !reflect.DeepEqual(got, c.extended) {
			t.Errorf("%+v becomes %+v, %v", c.extended, got, err)
		}
		if plain := Encode(c.plain); len(data) <= len(plain) || string(data[:len(plain)]) != string(plain) {
			t.Errorf("%+v is %x, which does not extend %x", c.extended, data, plain)
		}
	}
}

func TestOps_SurviveEncoding(t *testing.T) {
	want := &Tx{Tx: fs.Tx{Ops: ops()}}
	if got, err := Decode(Encode(want)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v becomes %+v, %v", want, got, err)
	}
}

// The log entries that version 1 wrote. Never change these lines: new contents need a new kind.
var goldenCommands = []string{
	"01010203040e01010161020aff0303040501740c010708020102016106030101610404010161040501016102016202060601020304" +
		"05060e101201070102010203040506020000027879040108010203020108010901020304050c010a01016101760204010b010161" +
		"040c01020d0104060e0102010203040506020000027879020304" +
		"010102030400000002016d016e0a",
	"020163020406080a02016e03613a31017a016d03623a310179",
	"03016802022f70017604042f732f7401016e0172022f7301",
	"04010201",
	"05010206",
	"06010203",
	"070201ac0204",
	"08010102",
	"090102010161010162",
	"0a016e03613a31017a01",
	"0b016e",
	"0c01690172020420" + "03" + zeros31 + "08",
	"0d016920" + "01" + zeros31 + "017220" + "02" + zeros31 + "06",
	"0e0169",
	"0f",
	"100101022f700101020301",
	"1102",
	"1201",
	"13016e01",
	"1402",
	"15",
	"16066d6f6e64617902",
	"17066d6f6e646179",
	"1802",
	"190204",
	"1a016e0173022f6401010102010308" + "0a",
	"1b016e0173",
	"1c016e",
	"1d016e02",
	"1e016e",
	"1f01010201016101016201020102010102030400000002016d016e",
	"20010201",
	"21022f700203322b31017a026f6e01",
	"22010102030803" + "6f6666" + "017a03" + "6f6666" + "01",
	"23016e02056461696c790162",
	"24016e02017201",
	"25016e02",
	"26010203",
	"2701010203010405",
	"280101020161",
	"2901020304",
	"2a02",
	"2b0104",
	"2c01017201770173012f0406080a01",
	"2d016e",
	"2e017002010401",
	"2f02",
	"3001610168022f700102",
	"31010205626567616e016e0173017404",
	"32016e01",
	"3302",
	"34010102",
	"35016e010163",
	"360204",
	"37016e0162",
	"38016e010163",
	"42012001" + zeros31 + "016e0172017302016d",
	"43016e01",
	"4401020304",
}

const zeros31 = "00000000000000000000000000000000000000000000000000000000000000"

func TestCommand_HasTheEncodingOfVersion1(t *testing.T) {
	for n, cmd := range commands() {
		if got := hex.EncodeToString(Encode(cmd)); got != goldenCommands[n] {
			t.Errorf("%T is encoded as\n%q, want\n%q", cmd, got, goldenCommands[n])
		}
	}
	if got := hex.EncodeToString(EncodeResult(result())); got != goldenResult {
		t.Errorf("the result is encoded as\n%q, want\n%q", got, goldenResult)
	}
	if got := hex.EncodeToString(EncodeBatch(Batch{{1, 2}, {3}})); got != "010202010201"+"03" {
		t.Errorf("the batch is encoded as %q", got)
	}
}

const goldenResult = "020202010402030405060708121416180d0e140415161718191a1b383a3c3e2021000300" +
	"002804292a2b2c2d2e2f6062646634350002"

func TestDecode_TruncatedOrTooLongInputIsMalformed(t *testing.T) {
	for _, cmd := range commands() {
		data := Encode(cmd)
		for n := range data {
			if got, err := Decode(data[:n]); !errors.Is(err, wire.ErrMalformed) {
				t.Fatalf("%T cut to %d of %d bytes: %+v, %v", cmd, n, len(data), got, err)
			}
		}
		if got, err := Decode(append(data, 0)); !errors.Is(err, wire.ErrMalformed) {
			t.Errorf("%T with a byte too many: %+v, %v", cmd, got, err)
		}
	}
}

func TestDecode_NewerCommandsAreUnknown(t *testing.T) {
	for name, data := range map[string][]byte{
		"kind 0":    {0},
		"kind 100":  {100},
		"kind 255":  {255, 1},
		"operation": Encode(&Tx{Tx: fs.Tx{Ops: []fs.Op{newOp(opKind(len(ops())))}}}),
	} {
		if name == "operation" {
			at := bytes.IndexByte(data, byte(len(ops())))
			data[at] = byte(len(ops())) + 1
		}
		if cmd, err := Decode(data); !errors.Is(err, ErrUnknown) {
			t.Errorf("%s: %+v, %v", name, cmd, err)
		}
	}
}

func TestBatch_DoesNotDecodeItsCommands(t *testing.T) {
	dice.Check(t, func(t *rapid.T) {
		want := Batch(rapid.SliceOf(rapid.SliceOfN(rapid.Byte(), 1, 50)).Draw(t, "batch"))
		got, err := DecodeBatch(EncodeBatch(want))
		if err != nil || len(got) != len(want) || len(want) > 0 && !reflect.DeepEqual(got, want) {
			t.Fatalf("%v, %v; want %v", got, err, want)
		}
	})
}

func TestDecodeBatch_RefusesOtherVersionsAndMalformedInput(t *testing.T) {
	data := EncodeBatch(Batch{{1}})
	for _, v := range []byte{0, Version + 1} {
		data[0] = v
		if _, err := DecodeBatch(data); !errors.Is(err, ErrUnknown) {
			t.Errorf("version %d: %v", v, err)
		}
	}
	for name, data := range map[string][]byte{"empty": nil, "cut": {1, 2, 1, 7}, "longer": {1, 0, 0},
		"huge": {1, 0xff, 0xff, 0xff, 0x7f}} {
		if b, err := DecodeBatch(data); !errors.Is(err, wire.ErrMalformed) {
			t.Errorf("%s: %v, %v", name, b, err)
		}
	}
}

// An extent without a blob is always inline, whatever its Data, so the two forms cannot be
// confused.
func TestWireExtent_KeepsInlineAndBlobApart(t *testing.T) {
	for _, want := range []fs.Extent{
		{Off: 1, Len: 1, Data: []byte{0}},
		{Off: 1, Len: 1, Blob: fs.BlobID{Session: 1}},
		{Off: 1, Len: 1, Blob: fs.BlobID{Counter: 1}, BlobOff: 7},
	} {
		c := wire.Encoder(nil)
		WireExtent(c, &want)
		var got fs.Extent
		d := wire.Decoder(c.Bytes())
		if WireExtent(d, &got); d.End() != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%+v becomes %+v, %v", want, got, d.End())
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, cmd := range commands() {
		f.Add(Encode(cmd))
	}
	for _, e := range extensions() {
		f.Add(EncodeTagged(e.extended))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		cmd, err := Decode(data)
		if err != nil {
			return
		}
		again, err := Decode(EncodeTagged(cmd))
		if err != nil || !reflect.DeepEqual(again, cmd) {
			t.Fatalf("%+v becomes %+v, %v", cmd, again, err)
		}
	})
}

func FuzzDecodeBatch(f *testing.F) {
	f.Add(EncodeBatch(Batch{Encode(commands()[0]), {1}}))
	f.Fuzz(func(t *testing.T, data []byte) {
		b, err := DecodeBatch(data)
		if err != nil {
			return
		}
		again, err := DecodeBatch(EncodeBatch(b))
		if err != nil || !reflect.DeepEqual(again, b) {
			t.Fatalf("%v becomes %v, %v", b, again, err)
		}
	})
}

func FuzzDecodeResult(f *testing.F) {
	f.Add(EncodeResult(result()))
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := DecodeResult(data)
		if err != nil {
			return
		}
		again, err := DecodeResult(EncodeResult(r))
		if err != nil || !reflect.DeepEqual(again, r) {
			t.Fatalf("%+v becomes %+v, %v", r, again, err)
		}
	})
}

func TestOperator_ComesOnlyBeforeCommandsOfTheLog(t *testing.T) {
	by := fs.Operator{Certificate: "ops", Peer: "10.0.0.1:5", User: "alice"}
	for _, cmd := range commands() {
		data := WithOperator(by, EncodeTagged(cmd))
		if got, who, err := DecodeWithOperator(data); err != nil || who != by || !reflect.DeepEqual(got, cmd) {
			t.Errorf("%+v becomes %+v by %+v, %v", cmd, got, who, err)
		}
		if _, err := Decode(data); !errors.Is(err, ErrUnknown) { // so a client cannot send one
			t.Errorf("Decode of a %T with an operator: %v", cmd, err)
		}
	}
}
