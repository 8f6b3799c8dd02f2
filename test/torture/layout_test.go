package torture

import (
	"slices"
	"testing"
)

func TestLayout_FindsEveryWrongByte(t *testing.T) {
	l := layouts[large]
	file := make([]byte, l.offset(9))
	encode(file[l.offset(1):l.offset(8)], 10)
	encode(file[l.offset(3):l.offset(4)], 20)
	if got, err := l.decodeAll(file); err != nil || !slices.Equal(got, []uint32{0, 10, 11, 20, 13, 14, 15, 16, 0}) {
		t.Fatalf("the slots have %v, error %v", got, err)
	}
	slot := func(b []byte, n int) []byte { return b[l.offset(n):l.end(n)] }
	for what, damage := range map[string]func([]byte) []byte{
		"a flipped bit":         func(b []byte) []byte { b[900_000] ^= 1; return b },
		"a byte in a hole":      func(b []byte) []byte { slot(b, 8)[100] = 1; return b },
		"a page of zeros":       func(b []byte) []byte { clear(slot(b, 5)[4096:8192]); return b },
		"a displaced page":      func(b []byte) []byte { copy(slot(b, 5)[4096:8192], slot(b, 5)); return b },
		"a displaced slot":      func(b []byte) []byte { copy(slot(b, 4), b[l.offset(4)+4096:]); return b },
		"half of another write": func(b []byte) []byte { encode(slot(b, 4)[:65536], 30); return b },
		"an end within a slot":  func(b []byte) []byte { return b[:500_000] },
	} {
		if got, err := l.decodeAll(damage(slices.Clone(file))); err == nil {
			t.Errorf("%s is read as %v", what, got)
		}
	}
}
