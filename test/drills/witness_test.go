package drills

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"dfs/fs"
)

// runWitnessDrills lets the leading server or the witness lose its data disk or its link.
func runWitnessDrills(t *testing.T) {
	for _, f := range faults {
		if !slices.Contains(names{"data-disk_gone", "link_hanging"}, f.part+"_"+f.kind) {
			continue
		}
		for i, victim := range map[int]string{0: "one-of-two-servers", 2: "the-witness"} {
			t.Run(f.part+"_"+f.kind+"_"+victim, func(t *testing.T) {
				t.Parallel()
				s := newWitnessSite(t)
				(&drill{site: s, fault: f, victim: s.machines[i]}).runWithWitness()
			})
		}
	}
}

// newWitnessSite follows docs/two-servers.md. Its machines are the leader, the other server and the witness.
func newWitnessSite(t *testing.T) *site {
	s := newMachines(t, 3)
	s.machines[2].isWitness = true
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
	if s.machines[i], s.machines[2] = s.machines[2], s.machines[i]; i == 0 {
		return fmt.Errorf("the witness %s leads", s.machines[2].name)
	}
	return nil
}

// runWithWitness stops no second node, because no cluster of three survives that.
func (d *drill) runWithWitness() {
	defer d.relent()
	d.strike()
	d.awaitNamed(d.fault.named)
	d.awaitWrite()
	other := d.machines[1].name
	if r := d.dfs("node", "ok-to-stop", other); r.Code == 0 {
		d.t.Errorf("the last sound server, or one of only two nodes that store, may stop: %s", r.Out)
	}
	d.files.readAll()
	d.relent()
	d.await("the cluster is healthy", passingMax, d.healthy)
	d.awaitWrite()
	d.files.stop()
	d.await("a server leads", passingMax, d.serverLeads)
	d.await("the witness has given its data back", passingMax, d.witnessIsEmpty)
	d.await("it is still healthy", passingMax, d.healthy)
	d.must("fsck")
	d.files.readAll()
}

func (s *site) witnessIsEmpty() error {
	name := s.machines[2].name
	r := s.dfs("status", "--json", "--addr", name+domain)
	var status fs.Status
	if err := json.Unmarshal([]byte(r.Out), &status); err != nil {
		return fmt.Errorf("%w: %s", err, r.Err)
	}
	if string(status.Node) != name || slices.ContainsFunc(status.Disks, func(d fs.DiskStatus) bool { return d.Blobs > 0 }) {
		return fmt.Errorf("the disks of %s are %+v", status.Node, status.Disks)
	}
	return nil
}
