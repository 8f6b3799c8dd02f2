package output

import (
	"errors"
	"strings"
	"testing"

	"dfs/fs"
)

func TestPrintf_QuotesNamesOfEveryType(t *testing.T) {
	var out strings.Builder
	Printf(&out, "%-3s|%04o|%s|%v|%v|%q|%s|%s\n", "a", 8, fs.NodeID("n\n"), []string{"\x1b"}, errors.New("no\r"), "\t",
		Cells("b", "c\t"), ListedName(&out, "\xe4"))
	if want := `a  |0010|"n\n"|"[\x1b]"|no\r|"\t"|b` + "\t" + `"c\t"|` + "\xe4\n"; out.String() != want {
		t.Errorf("got  %q\nwant %q", out.String(), want)
	}
}
