package gossip

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"dfs/cluster/internal/clustertest"
	"dfs/fs"
)

func signalled(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func TestTable_MembersGoThroughTheStates(t *testing.T) {
	tab, now := newTable(), time.Unix(1000, 0)
	state := func(want fs.NodeState) {
		t.Helper()
		if listed, got := tab.list(now)[0], tab.get("a", now); got.State != want || got != listed {
			t.Errorf("the member is %+v, and in the list %+v; want the state %v", got, listed, want)
		}
	}
	changed := tab.watch()
	if before := tab.alive("a", "g", report{addr: "x:1"}, now); before != fs.NodeUnknown || !signalled(changed) {
		t.Errorf("first report: the state before was %v, or the change was not signalled", before)
	}
	state(fs.NodeAlive)
	now = now.Add(3*reportInterval + 1)
	state(fs.NodeSuspect)
	changed = tab.watch()
	tab.alive("a", "g", report{addr: "x:1", load: fs.Load{InFlight: 3}}, now)
	state(fs.NodeAlive)
	if signalled(changed) {
		t.Error("a new load alone is signalled as a change")
	}
	tab.markGone("a", now)
	state(fs.NodeDead)
	if !signalled(changed) {
		t.Error("the death of a member is not signalled")
	}
	now = now.Add(time.Minute)
	state(fs.NodeDead)
	tab.alive("a", "g", report{addr: "x:1", leaving: true}, now)
	tab.markGone("a", now)
	state(fs.NodeLeft)
	if _, known := tab.markGone("b", now); known {
		t.Error("markGone knows a node that never reported")
	}
}

// The nodes of a large cluster report less often, so they may be silent for longer.
func TestTable_LargeClustersHaveFewerReports(t *testing.T) {
	tab, now := newTable(), time.Unix(1000, 0)
	for n := range 4 * reportsMax {
		if got := tab.reportEvery(); n <= reportsMax && got != reportInterval {
			t.Fatalf("with %d nodes there is a report every %s", n, got)
		}
		tab.alive(fs.NodeID(fmt.Sprint(n)), "g", report{addr: "x:1"}, now)
	}
	if got := tab.reportEvery(); got != 4*time.Second {
		t.Errorf("with %d nodes there is a report every %s", 4*reportsMax, got)
	}
	if m := tab.get("7", now.Add(12*time.Second)); m.State != fs.NodeAlive {
		t.Errorf("after three intervals the member is %s", m.State)
	}
	if m := tab.get("7", now.Add(13*time.Second)); m.State != fs.NodeSuspect {
		t.Errorf("after more than three intervals the member is %s", m.State)
	}
	for n := range 3 * reportsMax {
		tab.markGone(fs.NodeID(fmt.Sprint(n)), now)
	}
	if got := tab.reportEvery(); got != reportInterval {
		t.Errorf("with %d living nodes there is a report every %s", reportsMax, got)
	}
}

func TestTable_SignalsChangesOfAddressZoneAndCluster(t *testing.T) {
	now := time.Unix(1000, 0)
	base := report{addr: "x:1", zone: "z", cluster: "", expect: 3}
	for name, change := range map[string]func(*report){
		"address": func(r *report) { r.addr = "y:1" }, "zone": func(r *report) { r.zone = "y" },
		"cluster": func(r *report) { r.cluster = "c" }, "expect": func(r *report) { r.expect = 0 },
	} {
		tab := newTable()
		tab.alive("a", "g", base, now)
		changed, r := tab.watch(), base
		change(&r)
		tab.alive("a", "g", r, now)
		if !signalled(changed) {
			t.Errorf("a new %s is not signalled", name)
		}
	}
}

func TestTable_RemovesLongDeadMembersAndStaysBounded(t *testing.T) {
	tab, now := newTable(), time.Unix(1000, 0)
	for i := range membersMax {
		id := fs.NodeID(fmt.Sprintf("dead%04d", i))
		tab.alive(id, "g", report{}, now)
		now = now.Add(time.Millisecond)
		tab.markGone(id, now)
	}
	tab.alive("new", "g", report{}, now)
	list := tab.list(now)
	if len(list) != membersMax || list[0].ID != "dead0001" || list[len(list)-1].ID != "new" {
		t.Errorf("%d members, first %s, last %s; want %d, without the one that died first", len(list), list[0].ID,
			list[len(list)-1].ID, membersMax)
	}
	tab.alive("newer", "g", report{}, now.Add(forgetAfter+time.Second))
	if list := tab.list(now); len(list) != 2 {
		t.Errorf("%d members a day later, want 2", len(list))
	}
}

func TestClusterFilter_LimitsTheRejectedNodes(t *testing.T) {
	log := &clustertest.LogBuffer{}
	filter := &clusterFilter{self: "me", cluster: "one", log: log.Logger(), rejected: make(map[fs.NodeID]Rejection)}
	for n := range 2 * rejectedMax {
		id := fs.NodeID(fmt.Sprintf("n%03d", n))
		if err := filter.admit(id, "g", "two"); !errors.Is(err, fs.ErrWrongCluster) {
			t.Fatal(err)
		}
	}
	if n := len(filter.list()); n != rejectedMax {
		t.Errorf("%d rejected nodes are listed, want %d", n, rejectedMax)
	}
	last := fs.NodeID(fmt.Sprintf("n%03d", 2*rejectedMax-1))
	if newest := filter.list()[rejectedMax-1].Node; newest != last {
		t.Errorf("the newest rejected node is %s, want %s", newest, last)
	}
	if err := filter.admit(last, "g", "one"); err != nil || len(filter.list()) != rejectedMax-1 {
		t.Errorf("a node that now belongs to our cluster is still rejected (%v)", err)
	}
	if err := filter.set("one"); err != nil {
		t.Error(err)
	}
	if err := filter.set(""); !errors.Is(err, fs.ErrInvalid) {
		t.Errorf("empty id: %v", err)
	}
}

func TestGossipLog_KeepsLevelsAndLimitsWarnings(t *testing.T) {
	for line, want := range map[string]struct {
		level slog.Level
		text  string
	}{
		"[DEBUG] memberlist: Stream connection":                 {slog.LevelDebug, "Stream connection"},
		"[INFO] memberlist: Suspect x has failed, no acks":      {slog.LevelDebug, "Suspect x has failed, no acks"},
		"[WARN] memberlist: Was able to connect to x over TCP":  {slog.LevelWarn, "Was able to connect to x over TCP"},
		"[ERR] memberlist: Push/Pull with x failed":             {slog.LevelWarn, "Push/Pull with x failed"},
		"[WARN] memberlist: ignoring alive message for 'x': no": {slog.LevelDebug, "ignoring alive message for 'x': no"},
		"something without a level":                             {slog.LevelDebug, "something without a level"},
	} {
		if level, text := gossipLevel(line); level != want.level || text != want.text {
			t.Errorf("%q: %v %q", line, level, text)
		}
	}
	log := &clustertest.LogBuffer{}
	l := gossipLogger(log.Logger())
	for i := range 1000 {
		l.Printf("[ERR] memberlist: trouble %d", i)
	}
	if !log.Contains("trouble 5") || log.Contains("trouble 500") {
		t.Error("the number of warnings is not limited")
	}
}
