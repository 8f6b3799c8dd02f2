package drills

import (
	"fmt"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/must"
)

// givingWayMax is the 30 s after which a leader that cannot commit gives way, and an election.
const givingWayMax = 45 * time.Second

func runPacketDrills(t *testing.T) {
	for name, newSite := range map[string]func(*testing.T) *site{"at-work": newSite, "one-of-two-servers": newWitnessSite} {
		for victim, role := range []string{"leader", "follower"} {
			t.Run("link_narrow_"+name+"_"+role, func(t *testing.T) {
				t.Parallel()
				s := newSite(t)
				(&drill{site: s, fault: fault{part: "link", kind: "narrow", begin: (*machine).dropLargePackets},
					victim: s.machines[victim]}).runWithoutLargePackets()
			})
		}
	}
}

// dropLargePackets lets heartbeats and gossip pass, like a switch port with a smaller MTU than its machine.
func (m *machine) dropLargePackets() func() {
	must.Succeed(m.t, m.net.Shell(m.name, `nft 'table inet cut {
		chain in { type filter hook input priority 0; iifname eth0 meta length > 1450 drop; }
		chain out { type filter hook output priority 0; oifname eth0 meta length > 1450 drop; }
	}'`).Failure())
	return func() { m.net.HealHost(m.name) }
}

func (d *drill) runWithoutLargePackets() {
	defer d.relent()
	d.strike()
	began := time.Now()
	d.awaitNamed(names{"link-narrow"})
	d.await("another server leads", givingWayMax-time.Since(began), d.anotherServerLeads)
	d.awaitWrite()
	for began := time.Now(); time.Since(began) < givingWayMax; d.awaitWrite() {
		must.Succeed(d.t, d.anotherServerLeads())
	}
	d.relent()
	d.await("the cluster is healthy", passingMax, func() error { return asError(d.findings()) })
	d.files.stop()
	d.must("fsck")
	d.files.readAll()
}

func (d *drill) anotherServerLeads() error {
	status, err := show[fs.Status](d.site, "status")
	if err != nil {
		return err
	}
	for _, m := range d.machines {
		if string(status.Leader) == m.name && m != d.victim && !m.isWitness {
			return nil
		}
	}
	return fmt.Errorf("the leader is %q", status.Leader)
}
