package stripe

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestCode_ComputesEachBlobFromAnyOthers(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for _, c := range []Code{{2, 1}, {4, 2}, {6, 3}} {
		var blobs [][]byte
		for i := range c.Data {
			b := make([]byte, 1000-100*i)
			for k := range b {
				b[k] = byte(random.Uint32())
			}
			blobs = append(blobs, b)
		}
		parity, err := c.Encode(blobs)
		if err != nil || len(parity) != c.Parity {
			t.Fatalf("%v: %d parity blobs, %v", c, len(parity), err)
		}
		blobs = append(blobs, parity...)
		for lost := range blobs {
			for range 20 {
				from := random.IntN(990)
				to := from + 1 + random.IntN(1000-from)
				parts := make([][]byte, c.Blobs())
				known := 0
				for _, i := range random.Perm(c.Blobs()) {
					if i != lost && known < c.Data {
						parts[i] = part(blobs[i], from, to)
						known++
					}
				}
				got, err := c.Compute(parts, lost)
				if err != nil || !bytes.Equal(got, part(blobs[lost], from, to)) {
					t.Fatalf("%v: bytes %d to %d of blob %d are wrong, %v", c, from, to, lost, err)
				}
			}
		}
	}
}

func TestEncode_PadsABlobThatLacksOneByte(t *testing.T) {
	c := Code{2, 1}
	parity, err := c.Encode([][]byte{{1, 2}, {3}})
	if err != nil {
		t.Fatal(err)
	}
	if got, err := c.Compute([][]byte{nil, {3, 0}, parity[0]}, 0); err != nil || !bytes.Equal(got, []byte{1, 2}) {
		t.Errorf("got %v, %v", got, err)
	}
}

// part returns some bytes of a blob, with zeros behind its end.
func part(b []byte, from, to int) []byte {
	whole := make([]byte, 1000)
	copy(whole, b)
	return whole[from:to]
}

func TestCompute_NeedsEnoughBlobs(t *testing.T) {
	parts := [][]byte{{1}, {2}, {3}, nil, nil, nil}
	if got, err := (Code{4, 2}).Compute(parts, 3); err == nil {
		t.Errorf("three blobs of a stripe are enough to compute another one: %v", got)
	}
}

func TestParse_AcceptsWhatStringWrites(t *testing.T) {
	for text, want := range map[string]Code{"4+2": {4, 2}, "off": {}, "": {}, "2+1": {2, 1}} {
		if c, err := Parse(text); err != nil || c != want {
			t.Errorf("%q: %v, %v", text, c, err)
		}
	}
	for _, text := range []string{"4", "4+", "4+0", "1+1", "4+2x", " 4+2", "30+3", "-4+2", "04+2", "on"} {
		if c, err := Parse(text); err == nil {
			t.Errorf("%q is the code %v", text, c)
		}
	}
}

// Existing clusters have parity on their disks. Another matrix would compute wrong bytes from it.
func TestEncode_GivesTheParityThatIsStored(t *testing.T) {
	want := [][]byte{{27, 28, 18, 20}, {28, 27, 20, 18}}
	got, err := Code{4, 2}.Encode([][]byte{{1}, {0, 1}, {0, 0, 1, 0}, {0, 0, 0, 1}})
	if err != nil || !slices.EqualFunc(got, want, bytes.Equal) {
		t.Errorf("the parity is %v, %v; want %v", got, err, want)
	}
}

func TestEncode_CoversTheLongestBlobInAnyPlace(t *testing.T) {
	c, longest := Code{3, 1}, []byte{1, 2, 3}
	parity, err := c.Encode([][]byte{{4}, longest, {5}})
	if err != nil {
		t.Fatal(err)
	}
	damaged := []byte{9, 9, 9}
	if got, err := c.Compute([][]byte{{4, 0, 0}, damaged, {5, 0, 0}, parity[0]}, 1); err != nil || !bytes.Equal(got, longest) {
		t.Errorf("got %v, %v", got, err)
	}
}
