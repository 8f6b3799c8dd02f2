package main

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize"
)

const (
	progressEvery = 200 * time.Millisecond
	progressWidth = 30
)

// progress shows the progress of a transfer, or of other long work, if its output is a terminal.
type progress struct {
	w     io.Writer // nil if it is no terminal
	what  string
	units func(uint64) string // formats amounts: humanize.IBytes, or count
	total int64               // -1 if unknown
	done  int64
	start time.Time
	shown time.Time

	adding sync.Mutex
}

func newProgress(w io.Writer, what string, total int64) *progress {
	p := &progress{what: what, units: humanize.IBytes, total: total, start: time.Now()}
	if isTerminal(w) {
		p.w = w
	}
	return p
}

// reader returns a reader that counts what is read from r.
func (p *progress) reader(r io.Reader) io.Reader {
	if p.w == nil {
		return r
	}
	return io.TeeReader(r, p)
}

// Write implements io.Writer. It counts b as transferred.
func (p *progress) Write(b []byte) (int, error) {
	p.add(int64(len(b)))
	return len(b), nil
}

// add counts n as done. Several goroutines may call it at once.
func (p *progress) add(n int64) {
	p.adding.Lock()
	defer p.adding.Unlock()
	p.update(uint64(p.done+n), uint64(max(0, p.total)))
}

// update shows how much is done of all.
func (p *progress) update(done, all uint64) {
	p.done, p.total = int64(done), int64(all)
	if now := time.Now(); p.w != nil && now.Sub(p.shown) >= progressEvery {
		p.shown = now
		p.show(now)
	}
}

// count formats a number of things.
func count(n uint64) string { return humanize.Comma(int64(n)) }

func (p *progress) show(now time.Time) {
	// An error of the terminal must not stop the transfer.
	_, _ = fmt.Fprintf(p.w, "\r\x1b[K%s", p.line(now.Sub(p.start)))
}

// line returns the text to show after the time d.
func (p *progress) line(d time.Duration) string {
	rate := p.units(uint64(float64(p.done)/max(d.Seconds(), 0.001))) + "/s"
	if p.total <= 0 {
		return fmt.Sprintf("%s  %s  %s", p.what, p.units(uint64(p.done)), rate)
	}
	share := min(float64(p.done)/float64(p.total), 1)
	return fmt.Sprintf("%s  %s %3.0f%%  %s of %s  %s",
		p.what, progressBar(share), 100*share, p.units(uint64(p.done)), p.units(uint64(p.total)), rate)
}

func progressBar(share float64) string {
	full := int(share * progressWidth)
	return "[" + strings.Repeat("#", full) + strings.Repeat("-", progressWidth-full) + "]"
}

// end shows the final state and ends the line.
func (p *progress) end() {
	p.adding.Lock() // net/http may still read the body of a request that has failed
	defer p.adding.Unlock()
	if p.w != nil {
		p.show(time.Now())
		_, _ = fmt.Fprintln(p.w) // see show
	}
}

// clear removes the line.
func (p *progress) clear() {
	if p.w != nil && !p.shown.IsZero() {
		_, _ = fmt.Fprint(p.w, "\r\x1b[K") // see show
	}
}
