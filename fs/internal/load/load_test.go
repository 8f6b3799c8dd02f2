package load

import (
	"context"
	"errors"
	"io"
	"math"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/test/must"
)

func TestMeter_NamesTheBusiestAndKeepsTheSum(t *testing.T) {
	var m Meter
	now, hog := time.Unix(1000, 0), fs.Consumer{UID: 7, Program: "rm"}
	for range window {
		m.Count(now, hog, Use{Calls: 20_000, Written: 5})
		for uid := range uint32(10_000) {
			m.Count(now, fs.Consumer{UID: uid}, Use{Calls: 1})
		}
		now = now.Add(time.Second)
	}
	list, sum := m.Report(now).Consumers, 0.0
	for _, l := range list {
		sum += l.Calls
	}
	if len(list) > fs.ConsumersMax || list[0] != (fs.ConsumerLoad{Consumer: hog, Calls: 20_000, Written: 5}) ||
		math.Round(sum) != 30_000 {
		t.Errorf("%v calls in %+v", sum, list)
	}
	for _, s := range m.seconds {
		if len(s.uses) > countedMax+1 {
			t.Errorf("one second has %d consumers", len(s.uses))
		}
	}
	if again := m.Report(now); again != nil {
		t.Errorf("a second report in one second: %+v", again)
	}
	if later := m.Report(now.Add(window * time.Second)); len(later.Consumers) > 0 {
		t.Errorf("an idle session reports %+v", later)
	}
}

func TestThrottle_KeepsTheLowerOfTwoRates(t *testing.T) {
	limits := []fs.RateLimit{{Bytes: 4 << 20, Calls: 80}, {RateLimitOf: fs.RateLimitOf{Account: "slow"}, Bytes: 1 << 20, Calls: 1000}}
	for _, c := range []struct {
		account string
		use     Use
		want    time.Duration
	}{
		{"", Use{Calls: 1}, 10 * time.Second},
		{"slow", Use{Calls: 1}, 10 * time.Second},
		{"other", Use{Calls: 1, Read: 1 << 20}, 200 * time.Second},
		{"slow", Use{Calls: 1, Written: 1 << 20}, 800 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			var throttle Throttle
			var callers sync.WaitGroup
			throttle.SetLimits(limits)
			began := time.Now()
			for range 8 {
				callers.Go(func() {
					for range 100 {
						throttle.SetLimits(limits) // each event repeats them
						must.Succeed(t, throttle.Wait(t.Context(), c.account, c.use))
					}
				})
			}
			callers.Wait()
			if took := time.Since(began); (took - c.want).Abs() > c.want/20 {
				t.Errorf("800 times %+v of %q took %v, want %v", c.use, c.account, took, c.want)
			}
		})
	}
}

func TestThrottle_EndsAWaitWithItsCallerOrItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var throttle Throttle
		throttle.SetLimits([]fs.RateLimit{{Bytes: fs.RateBytesMin}})
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := throttle.Wait(ctx, "", Use{Read: 1 << 30}); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		time.AfterFunc(time.Second, func() { throttle.SetLimits(nil) })
		must.Succeed(t, throttle.Wait(t.Context(), "", Use{Read: 1 << 30}))
		if took := time.Since(began); took != 2*time.Second {
			t.Errorf("the waits took %v", took)
		}
	})
}

func TestRequest_CountsNeitherDelaysNorMissingNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Gate
		g.SetLimits([]fs.RateLimit{{Calls: 1}})
		for _, status := range []int{http.StatusOK, http.StatusNotFound, http.StatusForbidden} {
			r := must.Get(g.Begin(t.Context(), fs.Consumer{}))
			must.Get(io.ReadAll(r.Upload(t.Context(), strings.NewReader("data"))))
			time.Sleep(time.Millisecond)
			r.End(status)
		}
		if got := g.Activity(); got != (fs.Activity{Ops: 3, Errors: 1, BusyNanos: 3e6, WriteBytes: 12}) {
			t.Errorf("%+v", got)
		}
	})
}

func TestGate_BoundsOnlyTheRequestsOfALimitedAccount(t *testing.T) {
	var g Gate
	slow, other := fs.Consumer{Account: "slow"}, fs.Consumer{Account: "other"}
	g.SetLimits([]fs.RateLimit{{RateLimitOf: fs.RateLimitOf{Account: "slow"}, Bytes: fs.RateBytesMin}})
	var last *Request
	for range limitedOpenMax {
		last = must.Get(g.Begin(t.Context(), slow))
		must.Get(g.Begin(t.Context(), other))
	}
	must.Get(g.Begin(t.Context(), other))
	if _, err := g.Begin(t.Context(), slow); !errors.Is(err, fs.ErrUnavailable) {
		t.Errorf("one request too many: %v", err)
	}
	last.End(http.StatusOK)
	must.Get(g.Begin(t.Context(), slow))
}

func TestGate_BoundsAllLimitedAccountsTogether(t *testing.T) {
	var g Gate
	var limits []fs.RateLimit
	for _, name := range "abcdefghijklmnop" {
		limits = append(limits, fs.RateLimit{RateLimitOf: fs.RateLimitOf{Account: string(name)}, Bytes: fs.RateBytesMin})
	}
	g.SetLimits(limits)
	var ends []func()
	for _, l := range limits {
		for range limitedOpenMax {
			if r, err := g.Begin(t.Context(), fs.Consumer{Account: l.Account}); err == nil {
				ends = append(ends, r.KeepOpen()) // as a download from S3 does
				r.End(http.StatusOK)
			}
		}
	}
	if want := allLimitedOpenMax + 12*limitedOpenMin; len(ends) != want {
		t.Errorf("%d requests are open, want %d", len(ends), want)
	}
	for _, end := range ends {
		end()
	}
	if len(g.open) > 0 {
		t.Errorf("still open: %v", g.open)
	}
}
