package output

import (
	"fmt"
	"io"
	"math"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize"

	"dfs/cmd/internal/printable"
)

const (
	progressEvery = 200 * time.Millisecond
	progressWidth = 30
)

// Progress shows the progress of a transfer, or of other long work, if its output is a terminal.
type Progress struct {
	Out    io.Writer // nil if it is no terminal
	What   string
	Units  func(uint64) string // formats amounts: humanize.IBytes, or Count
	Total  int64               // -1 if unknown
	Before int64               // what an earlier process has done
	done   int64
	start  time.Time
	shown  time.Time

	adding sync.Mutex
}

// NewProgress returns a Progress that counts bytes.
func NewProgress(w io.Writer, what string, total int64) *Progress {
	p := &Progress{What: what, Units: humanize.IBytes, Total: total, start: time.Now()}
	if printable.IsTerminal(w) {
		p.Out = w
	}
	return p
}

// Reader returns a reader that counts what is read from r.
func (p *Progress) Reader(r io.Reader) io.Reader {
	if p.Out == nil {
		return r
	}
	return io.TeeReader(r, p)
}

// Write implements io.Writer. It counts b as transferred.
func (p *Progress) Write(b []byte) (int, error) {
	p.Add(int64(len(b)))
	return len(b), nil
}

// Add counts n as done. Several goroutines may call it at once.
func (p *Progress) Add(n int64) {
	p.adding.Lock()
	defer p.adding.Unlock()
	p.Advance(uint64(p.done + n))
}

// Update shows how much is done of all.
func (p *Progress) Update(done, all uint64) {
	p.done, p.Total = int64(done), int64(all)
	if now := time.Now(); p.Out != nil && now.Sub(p.shown) >= progressEvery {
		p.shown = now
		p.show(now)
	}
}

// Reporter returns Update, or nil without a terminal. Callees skip the counting of the total then.
func (p *Progress) Reporter() func(done, all uint64) {
	if p.Out == nil {
		return nil
	}
	return p.Update
}

// ReporterAfterCounting returns a callback that updates the progress display, like Reporter. Until the
// callback gets a total above 0, the display says that files are being counted.
func (p *Progress) ReporterAfterCounting() func(done, all uint64) {
	if p.Out == nil {
		return nil
	}
	p.Counting()
	return func(done, all uint64) {
		if all > 0 {
			p.Update(done, all)
		}
	}
}

// TotalSetter is Reporter for a callee that reports the total once, before it calls Advance.
func (p *Progress) TotalSetter() func(all uint64) {
	if p.Out == nil {
		return nil
	}
	return func(all uint64) { p.Total, p.start = int64(all), time.Now() }
}

// Counting says that the total is being counted. The first figures replace that.
func (p *Progress) Counting() {
	if p.Out != nil {
		p.shown = time.Now().Add(-progressEvery)
		Redraw(p.Out, p.What, "counting ...")
	}
}

// Advance is Update with the total that is known.
func (p *Progress) Advance(done uint64) { p.Update(done, uint64(max(0, p.Total))) }

// Count formats a number of things.
func Count(n uint64) string { return humanize.Comma(int64(n)) }

func (p *Progress) show(now time.Time) { Redraw(p.Out, p.What, p.line(now.Sub(p.start))) }

// line returns the figures to show after the time d.
func (p *Progress) line(d time.Duration) string {
	perSecond := float64(p.done-p.Before) / max(d.Seconds(), 0.001)
	rate := p.Units(uint64(perSecond)) + "/s"
	if p.Total <= 0 {
		return fmt.Sprintf("%s  %s", p.Units(uint64(p.done)), rate)
	}
	if perSecond >= 1 && p.done < p.Total {
		rate += fmt.Sprintf("  %v left", time.Duration(min(float64(p.Total-p.done)/perSecond, math.MaxInt32))*time.Second)
	}
	share := min(float64(p.done)/float64(p.Total), 1)
	return fmt.Sprintf("%s %3.0f%%  %s of %s  %s",
		ProgressBar(share), 100*share, p.Units(uint64(p.done)), p.Units(uint64(p.Total)), rate)
}

// ProgressBar draws a share between 0 and 1.
func ProgressBar(share float64) string {
	full := int(share * progressWidth)
	return "[" + strings.Repeat("#", full) + strings.Repeat("-", progressWidth-full) + "]"
}

// End shows the final state and ends the line.
func (p *Progress) End() {
	p.adding.Lock() // net/http may still read the body of a request that has failed
	defer p.adding.Unlock()
	if p.Out != nil {
		p.show(time.Now())
		_, _ = fmt.Fprintln(p.Out) // see Redraw
	}
}

// Clear removes the line.
func (p *Progress) Clear() {
	if p.Out != nil && !p.shown.IsZero() {
		_, _ = fmt.Fprint(p.Out, "\r\x1b[K") // see Redraw
	}
}
