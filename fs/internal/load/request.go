package load

import (
	"context"
	"fmt"
	"io"
	"net/http"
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

// Bounds for the requests of accounts that have a limit. Each one keeps a connection and a buffer of the
// gateway while it waits, which other accounts need.
const (
	limitedOpenMax    = 64  // of one account
	allLimitedOpenMax = 256 // of all together: half of the connections of one address, such as a proxy
	limitedOpenMin    = 4   // what an account gets even beyond that
)

// countOpen adds to the open requests of an account.
func (g *Gate) countOpen(account string, add int) {
	g.openMu.Lock()
	defer g.openMu.Unlock()
	if g.open == nil {
		g.open = map[string]int{}
	}
	g.open[account] += add
	if g.open[account] == 0 {
		delete(g.open, account)
	}
}

// checkOpen returns ErrUnavailable if an account has a limit, and too many open requests.
func (g *Gate) checkOpen(account string) error {
	if !g.isLimited(account) {
		return nil
	}
	g.openMu.Lock()
	defer g.openMu.Unlock()
	own, all := g.open[account], 0
	for other, n := range g.open {
		if g.isLimited(other) {
			all += n
		}
	}
	if own > limitedOpenMax || own > limitedOpenMin && all > allLimitedOpenMax {
		return fmt.Errorf("the account %s has a rate limit, and %d requests in progress; send fewer at a time: %w",
			account, own-1, fs.ErrUnavailable)
	}
	return nil
}

// Request is a request to a gateway. Its bytes count while they flow, also after End.
type Request struct {
	gate       *Gate
	from       fs.Consumer
	began      time.Time
	delayed    atomic.Int64 // by limits, nanoseconds
	release    func()       // see ReleaseIfLimited; may be nil
	wasLimited bool         // when it began
	keptOpen   bool
}

// Begin waits until the limits allow another request. After its success the caller must call End.
// ErrUnavailable: too many requests of the account wait already.
func (g *Gate) Begin(ctx context.Context, from fs.Consumer) (*Request, error) {
	r := &Request{gate: g, from: from, began: time.Now()}
	r.wasLimited = g.isLimited(from.Account)
	g.countOpen(from.Account, 1)
	err := g.checkOpen(from.Account)
	if err == nil {
		err = r.Pass(ctx, Use{Calls: 1})
	}
	if err != nil {
		g.countOpen(from.Account, -1)
		return nil, err
	}
	g.changeTotals(func(a *fs.Activity) { a.InFlight++ })
	return r, nil
}

// ReleaseIfLimited has release called as soon as the account has a limit, perhaps several times. So the
// request never waits for its limit while it holds something that other accounts need. It must not run at
// the same time as Pass. ErrUnavailable, after release: the limit is new, and Begin would refuse now.
func (r *Request) ReleaseIfLimited(release func()) error {
	if r.release = release; !r.gate.isLimited(r.from.Account) {
		return nil
	}
	release()
	if r.wasLimited {
		return nil
	}
	return r.gate.checkOpen(r.from.Account)
}

// KeepOpen makes the request count as open until the caller calls end. It is for a body that is sent
// after End.
func (r *Request) KeepOpen() (end func()) {
	var ended sync.Once
	r.keptOpen = true
	return func() { ended.Do(func() { r.gate.countOpen(r.from.Account, -1) }) }
}

// Pass waits until the limits allow a use, and counts it.
func (r *Request) Pass(ctx context.Context, u Use) error {
	if r.release != nil && r.gate.isLimited(r.from.Account) {
		r.release()
	}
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
	if !r.keptOpen {
		r.gate.countOpen(r.from.Account, -1)
	}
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
