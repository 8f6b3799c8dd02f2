package wire_test

import (
	"bytes"
	"encoding/hex"
	"errors"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"dfs/fs/wire"
	"dfs/test/dice"
)

// grown is a type with tagged fields at two depths.
type grown struct {
	Fixed uint64
	Inner part // a fixed field with tagged fields
	Name  string
	Hint  uint32
	Parts []part
}

type part struct {
	Fixed bool
	Size  int64
}

func wirePart(c *wire.Coder, p *part) {
	c.Bool(&p.Fixed)
	wire.Skippable(c, 1, &p.Size, wire.Int)
	c.EndTags()
}

func (g *grown) code(c *wire.Coder) {
	c.Uint64(&g.Fixed)
	wirePart(c, &g.Inner)
	wire.Required(c, 1, &g.Name, (*wire.Coder).String)
	wire.Skippable(c, 2, &g.Hint, wire.Uint)
	wire.Required(c, 100, &g.Parts, func(c *wire.Coder, list *[]part) { wire.Slice(c, list, wirePart) })
	c.EndTags()
}

// codeAsOlderVersion knows only the fixed fields, and the Name.
func (g *grown) codeAsOlderVersion(c *wire.Coder) {
	c.Uint64(&g.Fixed)
	c.Bool(&g.Inner.Fixed)
	c.EndTags()
	wire.Required(c, 1, &g.Name, (*wire.Coder).String)
	c.EndTags()
}

func encodeTagged(code func(*wire.Coder)) (data []byte, hasTags bool) {
	c := wire.Encoder(nil)
	c.UseTags()
	code(c)
	return c.Bytes(), c.HasTags()
}

func decodeTagged(data []byte, code func(*wire.Coder)) error {
	c := wire.Decoder(data)
	c.UseTags()
	code(c)
	return c.End()
}

func TestTags_DecodeWhatTheyEncode(t *testing.T) {
	dice.Check(t, func(t *rapid.T) {
		want := rapid.Make[grown]().Draw(t, "value")
		if len(want.Parts) == 0 {
			want.Parts = nil // as it is decoded
		}
		data, hasTags := encodeTagged(want.code)
		if onlyFixed := (grown{Fixed: want.Fixed, Inner: part{Fixed: want.Inner.Fixed}}); hasTags == reflect.DeepEqual(want, onlyFixed) {
			t.Fatalf("%+v has tags: %v", want, hasTags)
		}
		got := grown{Inner: part{Size: 7}, Name: "old", Hint: 7, Parts: []part{{}}}
		if err := decodeTagged(data, got.code); (err == nil) != hasTags || !reflect.DeepEqual(got, want) {
			t.Fatalf("encoded %+v, decoded %+v, %v", want, got, err)
		}
		for n := range data {
			if err := decodeTagged(data[:n], got.code); !errors.Is(err, wire.ErrMalformed) {
				t.Fatalf("the first %d of %d bytes: %v", n, len(data), err)
			}
		}
	})
}

func TestTags_KeepTheirFormat(t *testing.T) {
	g := grown{Fixed: 9, Inner: part{true, -1}, Name: "hi", Parts: []part{{}, {Size: 1}}}
	const want = "09" + "01" + "030101" + "00" + "0203026869" + "c801" + "08" + "02" + "0000" + "00030102" + "00" + "00"
	if got, _ := encodeTagged(g.code); hex.EncodeToString(got) != want {
		t.Errorf("%x, want %s", got, want)
	}
}

func TestTags_TakeNoBytesUnlessTheyAreUsed(t *testing.T) {
	g := grown{Fixed: 9, Inner: part{true, -1}, Name: "hi"}
	c := wire.Encoder(nil)
	if g.code(c); !bytes.Equal(c.Bytes(), []byte{9, 1}) || c.HasTags() {
		t.Fatalf("%x", c.Bytes())
	}
	c = wire.Decoder(c.Bytes())
	if g.code(c); c.End() != nil || !reflect.DeepEqual(g, grown{Fixed: 9, Inner: part{Fixed: true}}) {
		t.Errorf("%+v, %v", g, c.End())
	}
}

func TestOlderReader_SkipsOnlyWhatItMay(t *testing.T) {
	newer, older := grown{Fixed: 9, Inner: part{true, 5}, Name: "n", Hint: 6}, grown{}
	data, _ := encodeTagged(newer.code)
	if err := decodeTagged(data, older.codeAsOlderVersion); err != nil ||
		!reflect.DeepEqual(older, grown{Fixed: 9, Inner: part{Fixed: true}, Name: "n"}) {
		t.Errorf("with skippable fields: %+v, %v", older, err)
	}
	newer.Parts = []part{{}}
	data, _ = encodeTagged(newer.code)
	if err := decodeTagged(data, older.codeAsOlderVersion); !errors.Is(err, wire.ErrUnknownTag) {
		t.Errorf("with a required field: %v", err)
	}
}

func TestSecondEncodingOfAValue_IsMalformed(t *testing.T) {
	const fixed, name, hint = "090000", "02020161", "050107"
	for what, fields := range map[string]string{
		"no tagged field":           "",
		"a zero value":              "050100",
		"an empty value":            "0500",
		"a zero value to skip":      hint + "070100",
		"falling numbers":           hint + name,
		"a field twice":             name + name,
		"a field to skip twice":     "070101" + "070101",
		"the wrong bit":             "040107",
		"number 0":                  "010107",
		"bytes after the value":     "05020700",
		"a padded tag":              "85000107",
		"a padded value":            "05028700",
		"a value beyond its length": "0201" + "0161",
	} {
		data, _ := hex.DecodeString(fixed + fields + "00")
		if err := decodeTagged(data, new(grown).code); !errors.Is(err, wire.ErrMalformed) {
			t.Errorf("%s: %v", what, err)
		}
	}
	if data, _ := hex.DecodeString(fixed + name + hint + "070101" + "00"); decodeTagged(data, new(grown).code) != nil {
		t.Error("the well-formed input is refused, too")
	}
}

// A value in which all fields are known has one encoding. Skipped fields only make the input longer.
func FuzzTags(f *testing.F) {
	seed, _ := encodeTagged((&grown{Inner: part{Size: 1}, Name: "n", Hint: 2, Parts: []part{{Size: 3}}}).code)
	f.Add(seed)
	f.Fuzz(func(t *testing.T, data []byte) {
		var g grown
		if decodeTagged(data, g.code) != nil {
			return
		}
		if again, _ := encodeTagged(g.code); len(again) >= len(data) && !bytes.Equal(again, data) {
			t.Fatalf("%+v has the encodings %x and %x", g, data, again)
		}
	})
}
