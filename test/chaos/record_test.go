package chaos

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
)

// record returns record n of a file: a line that names both, and random bytes that depend on both.
// So a checker recognizes a record that is damaged, old, or in the wrong place. Small files are stored
// in the metadata, and large ones in blobs.
func record(file string, n int) []byte {
	line := fmt.Appendf(nil, "%s %d\n", file, n)
	chance := rand.NewChaCha8(sha256.Sum256(line))
	size := chance.Uint64() % 2_000
	if chance.Uint64()%8 == 0 {
		size = chance.Uint64() % 200_000
	}
	r := make([]byte, len(line)+int(size))
	_, _ = chance.Read(r[copy(r, line):]) // never fails
	return r
}

// replaced marks files that are written anew for each record, instead of being appended to.
const replaced = "replaced"

// errGap means that a file lacks records, but has later ones.
var errGap = errors.New("records are missing in between")

// lastRecord returns the number of the last record in a file before which none is missing, or -1. It
// returns an error if the file contains anything but its records, in order. The last one may be
// incomplete, unless the file is replaced by rename for each record.
func lastRecord(file string, data []byte) (last int, err error) {
	last = -1
	whole := strings.Contains(file, replaced)
	for n, rest := 0, data; len(rest) > 0; n++ {
		if later := numberOf(file, rest); later > n {
			n = later
		}
		want := record(file, n)
		switch {
		case bytes.HasPrefix(rest, want):
			if n == last+1 || whole {
				last = n
			} else {
				err = errGap
			}
			rest = rest[len(want):]
		case !whole && bytes.HasPrefix(want, rest):
			return last, err
		default:
			return last, fmt.Errorf("%d bytes; from byte %d on they are %.40q, want record %d", len(data),
				len(data)-len(rest), rest, n)
		}
	}
	return last, err
}

// numberOf returns the number in the first line of a record, or -1.
func numberOf(file string, data []byte) int {
	n := -1
	_, _ = fmt.Sscanf(string(data[:min(len(data), 100)]), file+" %d\n", &n) // n stays -1 if there is no such line
	return n
}
