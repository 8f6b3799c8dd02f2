package messenger

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/cmd/internal/alerts"
	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/diagnosis/kind"
	"dfs/cmd/internal/manage"
	"dfs/fs"
	"dfs/test/must"
	"dfs/test/tier"
)

// world is a cluster in fake time, whose leader judges every ten seconds.
type world struct {
	t *testing.T
	*Messenger
	stop func()

	mu        sync.Mutex
	documents map[fs.DocumentName]fs.Document
	duty      Duty
	findings  []diagnosis.Finding
	isFull    bool             // nothing can be stored
	failures  map[string]error // by receiver; errHangs takes the whole time-out
	got       map[string][]*Message
}

var errHangs = errors.New("hangs")

func inWorld(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, documents: map[fs.DocumentName]fs.Document{}, duty: Duty{HasQuorum: true},
			failures: map[string]error{}, got: map[string][]*Message{}}
		w.add(alerts.Receiver{Name: "ops", Format: alerts.JSON, URL: "https://example.org/hidden"})
		w.elect()
		defer func() { w.stop() }()
		test(w)
	})
}

// elect replaces the leader by one that knows only the documents.
func (w *world) elect() {
	if w.stop != nil {
		w.stop()
	}
	w.duty.Term++
	ctx, cancel := context.WithCancel(w.t.Context())
	var running sync.WaitGroup
	w.Messenger, w.stop = &Messenger{}, func() { cancel(); running.Wait() }
	local := func(name fs.DocumentName) (fs.Document, error) { return w.Document(ctx, name) }
	running.Go(func() {
		w.Run(ctx, Config{Node: "a", Duty: w.judge, Local: local, Store: w, Send: w.send, Log: slog.New(slog.DiscardHandler)})
	})
}

func (w *world) change(fn func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	fn()
}

func (w *world) judge() (d Duty) {
	w.change(func() {
		d = w.duty
		d.Judgement = &Judgement{At: time.Now().Truncate(10 * time.Second), Cluster: "c", Findings: w.findings,
			MayLast: func(_, _ string) bool { return false }}
	})
	return d
}

func (w *world) Document(_ context.Context, name fs.DocumentName) (d fs.Document, _ error) {
	w.change(func() { d = w.documents[name] })
	d.Name = name
	return d, nil
}

func (w *world) PutDocument(_ context.Context, d fs.Document) (err error) {
	w.change(func() {
		if err = fs.ErrNoSpace; !w.isFull && len(d.Content) <= fs.DocumentBytesMax {
			w.documents[d.Name], err = d, nil
		}
	})
	return err
}

func (w *world) send(ctx context.Context, to *alerts.Receiver, m *Message) (err error) {
	w.change(func() {
		if err = w.failures[to.Name]; err == nil {
			w.got[to.Name] = append(w.got[to.Name], m)
		}
	})
	if errors.Is(err, errHangs) {
		<-ctx.Done()
	}
	return err
}

func (w *world) add(r alerts.Receiver) {
	must.Succeed(w.t, manage.Update(w.t.Context(), w, fs.DocumentReceivers, func(all *alerts.Receivers) error {
		*all = append(slices.DeleteFunc(*all, func(old alerts.Receiver) bool { return old.Name == r.Name }), r)
		return nil
	}))
}

func (w *world) find(length time.Duration, findings ...diagnosis.Finding) {
	w.change(func() { w.findings = findings })
	time.Sleep(length)
	synctest.Wait()
}

func (w *world) take(receiver string) (got []*Message) {
	w.change(func() { got, w.got[receiver] = w.got[receiver], nil })
	return got
}

// want compares the subjects of the messages since the last call.
func (w *world) want(receiver string, subjects ...string) {
	w.t.Helper()
	var got []string
	for _, m := range w.take(receiver) {
		got = append(got, strings.TrimPrefix(m.Subject(), "dfs c: "))
	}
	if !slices.Equal(got, subjects) {
		w.t.Errorf("%s has got %q, want %q", receiver, got, subjects)
	}
}

func down(node string) diagnosis.Finding {
	return diagnosis.NewFinding(kind.NodeDown, node, node+" is dead", "start "+node)
}

func critical(f diagnosis.Finding) diagnosis.Finding {
	f.Severity = diagnosis.Critical
	return f
}

func TestFinding_IsToldOnceWhenItLastsWorsensAndEnds(t *testing.T) {
	inWorld(t, func(w *world) {
		w.find(time.Minute, down("quick"))
		w.find(time.Hour)
		w.want("ops")
		for _, step := range []struct {
			findings []diagnosis.Finding
			want     string
		}{
			{[]diagnosis.Finding{down("b")}, "warning: b is dead"},
			{[]diagnosis.Finding{critical(down("b"))}, "critical, worse: b is dead"},
			{nil, "over: b is dead"},
		} {
			w.find(150*time.Second, step.findings...)
			w.want("ops", step.want)
			w.elect()
			w.find(48*time.Hour/10, step.findings...)
			w.want("ops")
		}
	})
}

func TestAcceptedFinding_IsNotToldAndHasNoEnd(t *testing.T) {
	inWorld(t, func(w *world) {
		accepted := down("b")
		accepted.Accepted = true
		w.find(10*time.Minute, accepted)
		w.want("ops")
		w.find(10*time.Minute, down("b"))
		w.find(10*time.Minute, accepted)
		w.find(10 * time.Minute)
		w.want("ops", "warning: b is dead")
	})
}

func TestFlappingPart_GivesFewMessages(t *testing.T) {
	for _, phase := range []time.Duration{20 * time.Second, 5 * time.Minute, 20 * time.Minute} {
		inWorld(t, func(w *world) {
			for began := time.Now(); time.Since(began) < 12*time.Hour; {
				w.find(phase, down("b"))
				w.find(phase)
			}
			w.find(3 * time.Hour)
			got := w.take("ops")
			if len(got) < 2 || len(got) > 8 || got[len(got)-1].Alerts[0].Change != alerts.Ended {
				t.Errorf("with phases of %v there are %d messages, or the last is not the end", phase, len(got))
			}
		})
	}
}

func TestStorm_GivesFewMessagesAndDelaysNoCriticalOneForLong(t *testing.T) {
	tier.Slow.Test(t)
	inWorld(t, func(w *world) {
		var storm []diagnosis.Finding
		long := strings.Repeat("<\x01", 2000)
		for i := range 720 {
			f := diagnosis.NewFinding(&kind.Kind{Name: fmt.Sprint("k", i%30), Rating: kind.NodeDown.Rating}, fmt.Sprint(i), long, long)
			storm = append(storm, f)
			w.find(10*time.Second, storm...)
		}
		if got := len(w.take("ops")); got > 9 {
			t.Errorf("%d messages", got)
		}
		w.find(6*time.Minute, append(storm, critical(down("b")))...)
		w.want("ops", "critical: b is dead")
		w.elect() // so the ledger must fit into its document
		w.find(2*time.Hour, append(storm, critical(down("b")))...)
		w.want("ops")
	})
}

func TestReceiverThatHangsOrFails_DelaysNoOtherAndMissesNothing(t *testing.T) {
	for _, failure := range []error{errHangs, errors.New("no route to https://example.org/hidden")} {
		inWorld(t, func(w *world) {
			w.add(alerts.Receiver{Name: "second", Format: alerts.JSON})
			w.change(func() { w.failures["ops"] = failure })
			w.find(45*time.Second, critical(down("b")))
			w.want("second", "critical: b is dead")
			w.find(10 * time.Minute)
			w.elect()
			w.find(time.Minute)
			if got := w.Failing(); len(got) != 1 || got[0].Name != "ops" || strings.Contains(got[0].Error, "hidden") {
				t.Errorf("failing: %+v", got)
			}
			w.change(func() { clear(w.failures) })
			w.find(90 * time.Second)
			w.want("ops", "over: b is dead")
			if got := w.Failing(); len(got) > 0 {
				t.Errorf("failing: %+v", got)
			}
		})
	}
}

func TestNewReceiver_HearsOfOpenAlertsAndGetsOneTest(t *testing.T) {
	inWorld(t, func(w *world) {
		w.find(5*time.Minute, down("b"))
		w.add(alerts.Receiver{Name: "new", Format: alerts.JSON})
		w.find(time.Minute, down("b"))
		w.add(alerts.Receiver{Name: "new", Format: alerts.JSON, Test: "1"})
		w.find(5*time.Second, down("b"))
		w.elect()
		w.find(time.Hour, down("b"))
		w.want("new", "warning: b is dead", "test message")
	})
}

func TestClusterThatCannotStoreItsLedger_StillTellsOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		w.change(func() { w.isFull = true })
		w.find(time.Hour, critical(down("b")))
		w.want("ops", "critical: b is dead")
	})
}

func TestLostQuorum_IsToldWithItsEndByOneNode(t *testing.T) {
	outage := diagnosis.NewFinding(kind.NoQuorum, "", "no quorum", "start b")
	inWorld(t, func(w *world) {
		for _, tells := range []bool{false, true} {
			w.change(func() { w.duty = Duty{TellsOutage: tells} })
			w.find(10*time.Minute, outage, down("b"))
		}
		w.want("ops", "critical: no quorum")
		w.change(func() { w.duty = Duty{} }) // a node with a lower name is back, and the quorum is not
		w.find(10*time.Minute, outage)
		w.want("ops")
		w.change(func() { w.duty = Duty{HasQuorum: true} })
		w.find(10 * time.Minute)
		w.want("ops", "over: no quorum")
	})
}

func TestHeartbeat_StopsWhileFilesCannotBeUsedOrNobodyIsTold(t *testing.T) {
	inWorld(t, func(w *world) {
		w.add(alerts.Receiver{Name: "watch", Format: alerts.Heartbeat, Every: 5 * time.Minute})
		deaf := diagnosis.NewFinding(kind.ReceiverFails, "ops", "", "")
		for _, c := range []struct {
			finding diagnosis.Finding
			calls   int
		}{{down("b"), 12}, {critical(down("b")), 0}, {deaf, 0}, {down("b"), 12}} {
			if w.find(time.Hour-time.Minute, c.finding); len(w.take("watch")) != c.calls {
				t.Errorf("with %+v, want %d calls", c.finding, c.calls)
			}
		}
	})
}

func TestTwoHeartbeatsThatHaveFailed_AreBothTriedAgain(t *testing.T) {
	inWorld(t, func(w *world) {
		var deaf []diagnosis.Finding
		for _, name := range []string{"one", "two"} {
			w.add(alerts.Receiver{Name: name, Format: alerts.Heartbeat, Every: 5 * time.Minute})
			deaf = append(deaf, diagnosis.NewFinding(kind.ReceiverFails, name, "", ""))
		}
		w.find(time.Hour, deaf...)
		if one, two := len(w.take("one")), len(w.take("two")); one < 12 || two < 12 {
			t.Errorf("they have got %d and %d calls", one, two)
		}
	})
}

func TestHeartbeatThatBecomesAWebhook_GetsAlerts(t *testing.T) {
	inWorld(t, func(w *world) {
		w.add(alerts.Receiver{Name: "x", Format: alerts.Heartbeat, Every: 5 * time.Minute})
		w.find(time.Minute)
		w.take("x")
		w.add(alerts.Receiver{Name: "x", Format: alerts.Slack})
		if w.find(time.Hour, down("b")); len(w.take("x")) != 1 {
			t.Error("it should have got one message")
		}
	})
}
