package drills

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	// These two are promised by docs/health.md.
	namingMax, passingMax = 30 * time.Second, 2 * time.Minute

	flaps = 4
	// flapPhaseMin is how long each outage of a flapping part stays after it was named, and each return.
	flapPhaseMin = 4 * time.Second
	// newsMax is how long the news of a node's start may take.
	newsMax = 15 * time.Second
)

// drill is one run of a fault.
type drill struct {
	*site
	fault  fault
	victim *machine
	end    func() // of the fault; nil while there is none
}

func (d *drill) run(at moment) {
	defer d.relent() // nobody can kill a process that waits for its disk
	d.victim = d.machines[0]
	finish := at.begin(d)
	d.awaitNamed(d.fault.named)
	d.awaitWrite()
	if d.fault.flapping != nil {
		d.flap()
	}
	d.removeAnotherNode()
	d.files.readAll()
	d.relent()
	d.await("the cluster is healthy", passingMax, d.healthy)
	d.awaitWrite()
	finish()
	d.files.stop()
	d.await("it is still healthy", passingMax, d.healthy)
	d.must("fsck") // healthy means that each copy is there
	d.files.readAll()
}

func (d *drill) strike() {
	d.logf("the %s of %s is %s", d.fault.part, d.victim.name, d.fault.kind)
	d.end = d.fault.begin(d.victim)
}

func (d *drill) relent() {
	if end := d.end; end != nil {
		d.end = nil
		end()
		d.logf("the cause has ended")
	}
}

// flap lets the fault go and come. It is there in the end.
func (d *drill) flap() {
	for i := range flaps {
		d.idle(flapPhaseMin)
		d.relent()
		d.await("the part is back", passingMax, func() error {
			if d.isNamed(slices.Concat(d.fault.named, absent, names{"unreachable"})) {
				return errors.New("its finding stays")
			}
			return nil
		})
		d.idle(flapPhaseMin)
		if i == flaps-1 && len(d.fault.flapping) > 0 {
			d.awaitNamed(d.fault.flapping)
		}
		d.strike()
		d.awaitNamed(d.fault.named)
	}
}

// removeAnotherNode plays a careless operator, who stops a sound node during the fault and removes it.
// If the cluster agrees, that node's copies are gone for good.
func (d *drill) removeAnotherNode() {
	last := len(d.machines) - 1
	m := d.machines[last]
	answer := d.dfs("node", "ok-to-stop", m.name)
	d.logf("may %s stop? %s%s", m.name, answer.Out, answer.Err)
	m.stop()
	if answer.Code == 0 {
		d.files.readAll()
	}
	d.idle(flapPhaseMin) // until the leader knows that it has stopped
	err := d.dfs("node", "remove", m.name, "--yes").Failure()
	d.logf("may it go? %v", err)
	if s := d.dfs("node", "ls", "--json"); err == nil || s.Code == 0 && !isMember(s.Out, m.name) {
		d.machines = d.machines[:last]
	} else {
		m.start()
	}
}

func (d *drill) awaitWrite() {
	before := len(d.files.synced())
	d.await("files are written and synced", passingMax, func() error {
		if len(d.files.synced()) < before+2 { // the first may have begun earlier
			return errors.New("the writer makes no progress")
		}
		return nil
	})
}

func (d *drill) awaitNamed(want names) {
	d.await("the fault is named", namingMax, func() error {
		if !d.isNamed(want) {
			return fmt.Errorf("no finding about %s is among %q", d.victim.name, want)
		}
		return nil
	})
}

func (d *drill) isNamed(want names) bool {
	return slices.ContainsFunc(d.trueFindings(), func(f finding) bool {
		isAboutIt := f.node() == d.victim.name || f.Subject == "" || f.Name == "policy-class" // see explains
		return isAboutIt && slices.Contains(want, f.Name)
	})
}

// healthy allows the finding about wrong bytes that were replaced, because it stays for a day.
func (d *drill) healthy() error { return asError(slices.DeleteFunc(d.trueFindings(), d.isMendedRot)) }

func (d *drill) isMendedRot(f finding) bool { return f.Name == "replica-damaged" && d.isAboutRotted(f) }

func (d *drill) isAboutRotted(f finding) bool {
	return slices.ContainsFunc(d.machines, func(m *machine) bool { return m.hasRotted && m.name == f.node() })
}

// trueFindings returns the findings, and ends the drill if one claims what is not so.
func (d *drill) trueFindings() []finding {
	asked := time.Now()
	list := d.findings()
	for _, f := range list {
		if !d.explains(f, asked) {
			d.t.Fatalf("this finding is not true: %+v", f)
		}
	}
	return list
}

// passing are the findings that any election, restart or busy processor can bring about for a moment.
var passing = names{"unreachable", "no-quorum", "catching-up", "quorum-margin", "node-suspect", "node-silent", "node-cut-off",
	"node-unheard", "copies-unknown", "data-uncounted", "quotas-unknown", "under-replicated", "no-place",
	"mount-silent", "mount-slow"}

var diskEffects = names{"disk-opening", "disk-hangs", "disk-slow", "disk-failed", "disk-unreliable", "replicas-missing",
	"replica-damaged"}

// effects has further findings about the victim that a fault of each part explains.
var effects = map[string]names{
	"data-disk":     append(names{"no-disk"}, diskEffects...),
	"ssd":           diskEffects,
	"hdd":           diskEffects,
	"metadata-disk": {"metadata-disk-slow", "metadata-disk-hangs", "metadata-disk-failed", "node-down", "node-lags"},
	"link":          {"node-down", "node-lags", "node-flaps", "link-slow", "link-narrow"},
	"name-service":  {"names-slow"}, // time-outs count towards the median
	"memory":        {"node-down", "disk-hangs", "memory-short"},
}

func (d *drill) explains(f finding, at time.Time) bool {
	wasAway := func(m *machine) bool { return !m.process.Alive() || at.Sub(m.started) < newsMax }
	switch {
	case slices.Contains(passing, f.Name):
		return true
	case d.isMendedRot(f), f.Name == "replicas-missing" && d.isAboutRotted(f):
		return true
	case f.Name == "mount-calls-fail":
		return d.files.writer.Logged("dd:")
	case f.Name == "mount-cut-off":
		return d.fault.part == "link"
	case f.Name == "policy-class":
		return d.fault.kind == "full" && strings.Contains(f.Cause, "class ssd, which are full on "+d.victim.name)
	case f.Name == "redundancy" && f.Subject == "": // one of two servers must be missing for that
		return d.machines[2].isWitness && !d.victim.isWitness
	case f.Name == "data-unavailable": // two nodes must be missing for that
		return slices.ContainsFunc(d.machines, func(m *machine) bool { return m != d.victim && wasAway(m) })
	case f.node() == d.victim.name && slices.Contains(slices.Concat(d.fault.named, d.fault.flapping, effects[d.fault.part]), f.Name):
		return true
	}
	return (f.Name == "node-down" || f.Name == "disk-opening") &&
		slices.ContainsFunc(d.machines, func(m *machine) bool { return m.name == f.node() && wasAway(m) })
}

// finding is an element of the output of "dfs doctor --json".
type finding struct {
	Name, Subject, Cause, Remedy, Severity string
	Command                                []string
}

func (f finding) node() string {
	node, _, _ := strings.Cut(f.Subject, ":")
	return node
}

func asError(list []finding) error {
	if len(list) > 0 {
		return fmt.Errorf("the findings are %+v", list)
	}
	return nil
}
