package service

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// fakeNode is a node whose probe can be changed by the test.
type fakeNode struct {
	mu    sync.Mutex
	probe func(context.Context) error
	count int
}

func (p *fakeNode) Probe(ctx context.Context) error {
	p.mu.Lock()
	p.count++
	probe := p.probe
	p.mu.Unlock()
	return probe(ctx)
}

func (p *fakeNode) probes() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.count
}

func (p *fakeNode) setProbe(probe func(context.Context) error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.probe = probe
}

func (p *fakeNode) Describe(context.Context) string { return "fine" }

func succeed(context.Context) error { return nil }

// fakeManager records the states that a node reports.
type fakeManager struct {
	mu  sync.Mutex
	all []string
}

func (h *fakeManager) notify(state string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.all = append(h.all, strings.Split(state, "\n")...)
	return nil
}

func (h *fakeManager) states() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.all)
}

func (h *fakeManager) count(state string) (n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range h.all {
		if strings.HasPrefix(s, state) {
			n++
		}
	}
	return n
}

// managed runs a Manager for p in fake time, and calls test meanwhile.
func managed(t *testing.T, watchdog time.Duration, p *fakeNode, test func(h *fakeManager)) {
	synctest.Test(t, func(t *testing.T) {
		h := &fakeManager{}
		m := &Manager{notify: h.notify, watchdog: watchdog, log: slog.New(slog.DiscardHandler)}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			m.Run(ctx, p)
		}()
		synctest.Wait()
		test(h)
		cancel()
		<-done
	})
}

func TestWorkingNode_SendsThreeKeepalivesInEachTimeout(t *testing.T) {
	managed(t, 9*time.Second, &fakeNode{probe: succeed}, func(h *fakeManager) {
		if h.states()[0] != "READY=1" || h.count("WATCHDOG=1") != 1 {
			t.Errorf("at once: %q", h.states())
		}
		time.Sleep(30*time.Second + time.Millisecond)
		synctest.Wait()
		if n := h.count("WATCHDOG=1"); n != 11 {
			t.Errorf("%d keepalives in 30 s, want 11", n)
		}
		if n := h.count("STATUS=fine"); n != 1 {
			t.Errorf("an unchanged status was sent %d times", n)
		}
	})
}

func TestLongTimeout_StillGetsAKeepaliveEveryTenSeconds(t *testing.T) {
	managed(t, time.Hour, &fakeNode{probe: succeed}, func(h *fakeManager) {
		time.Sleep(time.Minute + time.Millisecond)
		synctest.Wait()
		if n := h.count("WATCHDOG=1"); n != 7 {
			t.Errorf("%d keepalives in a minute, want 7", n)
		}
	})
}

func TestHangingProbe_StopsKeepalivesAndFurtherProbes(t *testing.T) {
	p := &fakeNode{probe: succeed}
	managed(t, 9*time.Second, p, func(h *fakeManager) {
		release := make(chan struct{})
		p.setProbe(func(context.Context) error { <-release; return nil })
		time.Sleep(4 * time.Second)
		before, probes := h.count("WATCHDOG=1"), p.probes()
		time.Sleep(time.Hour)
		synctest.Wait()
		if n := h.count("WATCHDOG=1"); n != before {
			t.Errorf("%d keepalives while the probe hung", n-before)
		}
		if n := p.probes(); n != probes {
			t.Errorf("%d further probes were started", n-probes)
		}
		if h.count("STATUS=hangs") == 0 {
			t.Error("the status does not report that the node hangs")
		}
		p.setProbe(succeed)
		close(release)
		time.Sleep(10 * time.Second)
		synctest.Wait()
		if n := h.count("WATCHDOG=1"); n < before+3 {
			t.Error("no keepalives after the probe returned")
		}
	})
}

func TestHangingProbe_DoesNotDelayTheEndOfRun(t *testing.T) {
	p := &fakeNode{}
	p.probe = func(context.Context) error {
		time.Sleep(time.Minute)
		return nil
	}
	synctest.Test(t, func(t *testing.T) {
		m := &Manager{notify: (&fakeManager{}).notify, watchdog: 9 * time.Second, log: slog.New(slog.DiscardHandler)}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		m.Run(ctx, p)
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("Run went on for %s", took)
		}
		time.Sleep(time.Minute) // the probe returns after Run has ended
	})
}

func TestFailingProbe_StopsKeepalivesAndIsReported(t *testing.T) {
	p := &fakeNode{probe: func(context.Context) error { return errors.New("ouch") }}
	managed(t, 9*time.Second, p, func(h *fakeManager) {
		time.Sleep(time.Minute)
		synctest.Wait()
		if h.count("WATCHDOG=1") != 0 || !slices.Contains(h.states(), "STATUS=probe failed: ouch") {
			t.Errorf("%q", h.states())
		}
	})
}

func TestWithoutWatchdog_TheStatusIsSentWithoutProbes(t *testing.T) {
	p := &fakeNode{probe: succeed}
	managed(t, 0, p, func(h *fakeManager) {
		time.Sleep(time.Minute)
		synctest.Wait()
		if p.probes() != 0 || h.count("WATCHDOG=1") != 0 || h.count("STATUS=fine") != 1 {
			t.Errorf("%d probes, %q", p.probes(), h.states())
		}
	})
}

func TestWithoutManager_NothingIsSent(t *testing.T) {
	t.Setenv("NOTIFY_SOCKET", "")
	t.Setenv("WATCHDOG_USEC", "")
	m, err := New(slog.New(slog.DiscardHandler))
	if err != nil || m.watchdog != 0 {
		t.Fatalf("%+v, %v", m, err)
	}
	if err := m.notify("READY=1"); err != nil {
		t.Error(err)
	}
}

func TestRestartInTheProcess_HasMoreTimeThanTheWatchdogGives(t *testing.T) {
	h := &fakeManager{}
	m := &Manager{notify: h.notify, watchdog: 9 * time.Second, log: slog.New(slog.DiscardHandler)}
	m.Restarting()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	m.Run(ctx, &fakeNode{probe: succeed})
	want := []string{"WATCHDOG_USEC=3600000000", "STATUS=starting again", "READY=1", "WATCHDOG_USEC=9000000"}
	if got := h.states(); len(got) < len(want) || !slices.Equal(got[:len(want)], want) {
		t.Errorf("the manager was told %q, want %q", got, want)
	}
}
