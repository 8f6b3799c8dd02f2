package load

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs"
)

// Gate has the Meter and the Throttle of one mount or gateway. Its zero value is ready.
type Gate struct {
	Meter
	Throttle

	openMu sync.Mutex
	open   map[string]int // the Requests of each account, between Begin and End
}

// limitedOpenMax bounds the requests of an account that has a limit. Each one keeps a connection and a
// buffer of the gateway while it waits, which other accounts need.
const limitedOpenMax = 64

// countOpen adds to the open requests of an account, and returns their number.
func (g *Gate) countOpen(account string, add int) int {
	g.openMu.Lock()
	defer g.openMu.Unlock()
	if g.open == nil {
		g.open = map[string]int{}
	}
	g.open[account] += add
	if g.open[account] == 0 {
		delete(g.open, account)
	}
	return g.open[account]
}

// Request is a request to a gateway. Its bytes count while they flow, also after End.
type Request struct {
	gate    *Gate
	from    fs.Consumer
	began   time.Time
	delayed atomic.Int64 // by limits, nanoseconds
}

// Begin waits until the limits allow another request. After its success the caller must call End.
// ErrUnavailable: too many requests of the account wait already.
func (g *Gate) Begin(ctx context.Context, from fs.Consumer) (*Request, error) {
	r := &Request{gate: g, from: from, began: time.Now()}
	binds := func(l fs.RateLimit) bool { return l.Account != "" && l.Account == from.Account }
	var err error
	if g.countOpen(from.Account, 1) > limitedOpenMax && slices.ContainsFunc(g.Limits(), binds) {
		err = fmt.Errorf("the account %s has a rate limit, and %d requests in progress; send fewer at a time: %w",
			from.Account, limitedOpenMax, fs.ErrUnavailable)
	} else {
		err = r.Pass(ctx, Use{Calls: 1})
	}
	if err != nil {
		g.countOpen(from.Account, -1)
		return nil, err
	}
	g.changeTotals(func(a *fs.Activity) { a.InFlight++ })
	return r, nil
}

// Pass waits until the limits allow a use, and counts it.
func (r *Request) Pass(ctx context.Context, u Use) error {
	asked := time.Now()
	err := r.gate.Wait(ctx, r.from.Account, u)
	now := time.Now()
	r.delayed.Add(int64(now.Sub(asked)))
	if err != nil {
		return err
	}
	r.gate.Count(now, r.from, u)
	r.gate.changeTotals(func(a *fs.Activity) {
		a.ReadBytes += u.Read
		a.WriteBytes += u.Written
	})
	return nil
}

// End takes the HTTP status of the reply. A name that does not exist is no error. r may be nil.
func (r *Request) End(status int) {
	if r == nil {
		return
	}
	r.gate.countOpen(r.from.Account, -1)
	r.gate.changeTotals(func(a *fs.Activity) {
		a.InFlight--
		a.Ops++
		a.BusyNanos += uint64(max(int64(time.Since(r.began))-r.delayed.Load(), 0))
		if status >= http.StatusBadRequest && status != http.StatusNotFound {
			a.Errors++
		}
	})
}

// Upload returns a reader that calls Pass for the content of a file. It is used only while ctx lasts.
func (r *Request) Upload(ctx context.Context, content io.Reader) io.Reader {
	return readerFunc(func(p []byte) (int, error) {
		n, err := content.Read(p)
		if err := r.Pass(ctx, Use{Written: uint64(n)}); err != nil {
			return 0, err
		}
		return n, err
	})
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }
