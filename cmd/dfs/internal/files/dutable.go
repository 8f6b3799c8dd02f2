package files

import (
	"fmt"
	"io"
	"math"
	"math/big"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/dustin/go-humanize"

	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/printable"
	"dfs/fs"
	"dfs/fs/userdb"
)

// duTable prints the result of "dfs du" for people.
type duTable struct {
	order    fs.UsageOrder // the bars show shares of this number
	apparent bool
	exact    bool // sizes in bytes
}

// barWidth is the length of the bar of the total, in characters.
const barWidth = 10

func (d duTable) write(w io.Writer, r *duReport) error {
	total := &r.Top.TreeSize
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	d.header(t, total, "PATH")
	d.entry(t, total, &r.Top, r.Path, "")
	if len(r.Users) > 0 {
		owned := *total
		owned.SnapshotBytes, owned.TrashBytes = 0, 0
		fmt.Fprintln(t)
		d.header(t, &owned, "USER")
		for i := range r.Users {
			d.row(t, &owned, &r.Users[i].TreeSize, userName(r.Users[i].UID))
		}
	}
	return t.Flush()
}

func (d duTable) header(w io.Writer, total *fs.TreeSize, last string) {
	size := "SIZE"
	if d.apparent {
		size = "APPARENT"
	}
	d.line(w, total, size, "", "", "FILES", "SNAPSHOTS", "TRASH", last)
}

// entry prints an entry, and below it those that it contains.
func (d duTable) entry(w io.Writer, total *fs.TreeSize, e *fs.UsageEntry, name, indent string) {
	if e.IsDir && name != "/" {
		name += "/"
	}
	label := indent + printable.Name(name)
	if e.Denied {
		label += "  (permission denied: not counted)"
	}
	d.row(w, total, &e.TreeSize, label)
	for i := range e.Entries {
		d.entry(w, total, &e.Entries[i], name+e.Entries[i].Name, indent+"  ")
	}
	if e.More > 0 {
		d.row(w, total, &e.Rest, fmt.Sprintf("%s  (%s more)", indent, withCommas(e.More)))
	}
}

func (d duTable) row(w io.Writer, total, s *fs.TreeSize, label string) {
	size, share := s.Bytes, 0.0
	if d.apparent {
		size = s.ApparentBytes
	}
	if all := total.Of(d.order); all > 0 {
		share = float64(s.Of(d.order)) / float64(all)
	}
	bar := fmt.Sprintf("%-*s", barWidth, strings.Repeat("#", int(math.Round(share*barWidth))))
	d.line(w, total, d.bytes(size), fmt.Sprintf("%.0f%%", 100*share), bar, withCommas(s.Files),
		d.bytes(s.SnapshotBytes), d.bytes(s.TrashBytes), label)
}

// line leaves out the columns for snapshots and the trash if those keep nothing.
func (d duTable) line(w io.Writer, total *fs.TreeSize, size, share, bar, files, snapshots, trash, label string) {
	cells := []string{size, share, bar, files}
	if total.SnapshotBytes > 0 || d.order == fs.OrderSnapshots {
		cells = append(cells, snapshots)
	}
	if total.TrashBytes > 0 || d.order == fs.OrderTrash {
		cells = append(cells, trash)
	}
	output.Printf(w, "%s\t  %s\n", output.Cells(cells...), label)
}

func (d duTable) bytes(n uint64) string {
	if d.exact {
		return strconv.FormatUint(n, 10)
	}
	return humanize.IBytes(n)
}

func withCommas(n uint64) string { return humanize.BigComma(new(big.Int).SetUint64(n)) }

// userName returns a user's number, and the name if this machine knows it.
func userName(uid uint32) string {
	number := strconv.FormatUint(uint64(uid), 10)
	if name := userdb.UserName(uid); name != "" {
		return fmt.Sprintf("%s (%s)", name, number)
	}
	return number
}
