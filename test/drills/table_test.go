package drills

import (
	"slices"
	"testing"

	"dfs/test/tier"
)

// fault is a way in which a part of one machine fails.
type fault struct {
	part, kind string
	begin      func(*machine) (end func())
	// named has the findings about the machine that name the fault. One of them must appear.
	named names
	// A fault that flaps comes four times. One of these findings must remain when it is gone again.
	flapping names
	// Each fault comes at work, and in a second drill at this moment.
	moment moment
}

type names []string

// absent are the findings about a node that cannot speak for itself.
var absent = names{"node-down", "node-silent"}

// orAbsent is for a fault that may silence the whole node.
func orAbsent(name string) names { return append(names{name}, absent...) }

// slowLink allows for a link so slow that no message of the full size arrives in time.
var slowLink = append(orAbsent("link-slow"), "link-narrow")

var faults = []fault{
	{"data-disk", "gone", onData(pull), names{"disk-failed"}, nil, atTheStart},
	{"data-disk", "hanging", onData(freeze), names{"disk-hangs", "disk-opening"}, nil, inARollingRestart},
	{"data-disk", "slow", onData(stutter), names{"disk-slow"}, nil, inADrain},
	{"data-disk", "full", onData(fill), names{"disk-full", "disk-failed"}, nil, atTheStart},
	{"data-disk", "flapping", onData(pull), names{"disk-failed"}, names{"disk-unreliable"}, inADrain},

	{"metadata-disk", "gone", onMetadata(pull), orAbsent("metadata-disk-failed"), nil, atTheStart},
	{"metadata-disk", "hanging", onMetadata(freeze), orAbsent("metadata-disk-hangs"), nil, inADrain},
	{"metadata-disk", "slow", onMetadata(stutter), names{"metadata-disk-slow"}, nil, inARollingRestart},
	{"metadata-disk", "full", onMetadata(fill), orAbsent("metadata-full"), nil, inARollingRestart},
	{"metadata-disk", "flapping", onMetadata(pull), names{"node-down"}, names{"node-flaps"}, inADrain},

	{"link", "gone", (*machine).switchLinkOff, absent, nil, atTheStart},
	{"link", "hanging", (*machine).dropPackets, absent, nil, inADrain},
	{"link", "slow", (*machine).throttleLink, slowLink, nil, inARollingRestart},
	{"link", "full", (*machine).congestLink, slowLink, nil, inADrain},
	{"link", "flapping", (*machine).dropPackets, names{"node-down"}, names{"node-flaps"}, inARollingRestart},

	{"name-service", "gone", onNames(denying), names{"names-fail"}, nil, atTheStart},
	{"name-service", "hanging", onNames(silent), names{"names-fail"}, nil, inARollingRestart},
	{"name-service", "slow", onNames(late), names{"names-slow"}, nil, atTheStart},
	{"name-service", "flapping", onNames(denying), names{"names-fail"}, names{}, inADrain},

	{"certificate", "gone", (*machine).hideCertificate, names{"certificate-unusable"}, nil, atTheStart},
	{"certificate", "hanging", (*machine).blockRenewal, names{"certificate-ends"}, nil, inARollingRestart},
	{"certificate", "flapping", (*machine).hideCertificate, names{"certificate-unusable"}, names{}, inADrain},

	{"memory", "gone", (*machine).takeAllMemory, absent, nil, inARollingRestart},
	{"memory", "hanging", (*machine).swapOut, absent, nil, inADrain},
	{"memory", "full", (*machine).shrinkMemory, names{"memory-short"}, nil, atTheStart},
	{"memory", "flapping", (*machine).takeAllMemory, names{"node-down"}, names{"node-flaps"}, inADrain},
}

func TestDrills(t *testing.T) {
	tier.Soak.Test(t)
	runDrills(t, func(string) bool { return true })
	runWitnessDrills(t)
	runClassDrills(t)
	runPacketDrills(t)
	runRemedyDrills(t)
}

func TestThreeDrills(t *testing.T) {
	three := names{"data-disk_gone_at-the-start", "metadata-disk_full_in-a-rolling-restart", "link_hanging_in-a-drain"}
	if n := runDrills(t, func(name string) bool { return slices.Contains(three, name) }); n != len(three) {
		t.Errorf("the table has only %d of %q", n, three)
	}
}

func runDrills(t *testing.T, isWanted func(name string) bool) (count int) {
	useOwnNameServers(t)
	for _, f := range faults {
		for _, at := range []moment{atWork, f.moment} {
			if name := f.part + "_" + f.kind + "_" + at.name; isWanted(name) {
				count++
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					(&drill{site: newSite(t), fault: f}).run(at)
				})
			}
		}
	}
	return count
}
