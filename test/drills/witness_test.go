package drills

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// The places of the machines in a site with a witness.
const leadingServer, otherServer, witness = 0, 1, 2

var witnessDrills = []struct {
	name   string // begins with a fault of the table
	victim int
	moment moment
}{
	{"data-disk_gone_one-of-two-servers", leadingServer, atWork},
	{"link_hanging_one-of-two-servers", leadingServer, atWork},
	{"link_hanging_beside-a-witness-in-a-drain", leadingServer, inAReplacement},
	{"data-disk_gone_the-witness", witness, atWork},
	{"data-disk_full_the-witness", witness, atWork},
	{"link_hanging_the-witness", witness, atWork},
}

// inAReplacement drains the other server to a new one.
var inAReplacement = moment{"in-a-replacement", func(d *drill) func() {
	m := newMachine(d.site, nodeNames[3])
	d.machines = append(d.machines, m)
	m.start()
	d.await("the new server has joined", passingMax, d.serverLeads)
	d.must("accept", "redundancy", "replicas") // three servers could have three
	d.victim = d.machines[leadingServer]
	return inADrain.begin(d)
}}

func runWitnessDrills(t *testing.T) {
	for _, w := range witnessDrills {
		f := faults[slices.IndexFunc(faults, func(f fault) bool { return strings.HasPrefix(w.name, f.part+"_"+f.kind) })]
		t.Run(w.name, func(t *testing.T) {
			t.Parallel()
			s := newWitnessSite(t)
			(&drill{site: s, fault: f, victim: s.machines[w.victim]}).runWithWitness(w.moment)
		})
	}
}

// newWitnessSite follows docs/two-servers.md. Its machines are the leader, the other server and the witness.
func newWitnessSite(t *testing.T) *site {
	s := newMachines(t, 3)
	s.machines[witness].isWitness = true
	for _, m := range s.machines {
		m.start()
	}
	s.await("all nodes have joined", passingMax, s.sortMachines)
	s.files = startFiles(s)
	s.await("the new cluster is healthy", passingMax, func() error { return asError(s.findings()) })
	s.await("a server leads", passingMax, s.serverLeads)
	return s
}

// serverLeads also sorts the machines.
func (s *site) serverLeads() error {
	if err := s.sortMachines(); err != nil {
		return err
	}
	i := slices.IndexFunc(s.machines, func(m *machine) bool { return m.isWitness })
	if s.machines[i], s.machines[witness] = s.machines[witness], s.machines[i]; i == 0 {
		return fmt.Errorf("the witness %s leads", s.machines[witness].name)
	}
	return nil
}

// runWithWitness stops no second node, because no cluster of three survives that.
func (d *drill) runWithWitness(at moment) {
	defer d.relent()
	finish := at.begin(d)
	d.awaitNamed(d.fault.named)
	d.awaitWrite()
	other, isPair := d.machines[otherServer], len(d.machines) == 3
	if r := d.dfs("node", "ok-to-stop", other.name); r.Code == 0 && isPair {
		d.t.Errorf("the last sound server, or one of only two nodes that store, may stop: %s", r.Out)
	}
	d.files.readAll()
	if isPair && !d.victim.isWitness {
		rot(other, other.data) // now the witness has the only sound copy of a file
	}
	d.relent()
	d.await("the cluster is healthy", passingMax, d.healthy)
	d.awaitWrite()
	finish()
	d.files.stop()
	d.await("a server leads", passingMax, d.serverLeads)
	d.await("the witness has given its data back", passingMax, d.witnessIsEmpty)
	if other.hasRotted && !slices.ContainsFunc(d.trueFindings(), d.isMendedRot) {
		d.t.Errorf("the witness has dropped its copy, but %s has not replaced the damaged one", other.name)
	}
	d.await("it is still healthy", passingMax, d.healthy)
	d.must("fsck")
	d.files.readAll()
}

func (s *site) witnessIsEmpty() error {
	m := s.machines[witness]
	return m.hasBlobs(m.data, 0)
}
