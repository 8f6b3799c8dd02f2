package cluster

import (
	"testing"

	"github.com/prometheus/procfs"
)

func TestCPUGauge_GivesTheBusyShareSinceItsLastReading(t *testing.T) {
	var g cpuGauge
	for i, c := range []struct {
		stat procfs.CPUStat
		want float64
	}{
		{procfs.CPUStat{User: 10, Guest: 10, Idle: 20, Iowait: 10}, 0.25},
		{procfs.CPUStat{User: 10, Idle: 20, Iowait: 10}, 0},
		{procfs.CPUStat{User: 11, Steal: 1, Idle: 22, Iowait: 10}, 0.5},
		{procfs.CPUStat{User: 12, Steal: 1, Idle: 22, Iowait: 9}, 1},
	} {
		if got := g.advance(c.stat); got != c.want {
			t.Errorf("reading %d is %v, want %v", i, got, c.want)
		}
	}
}
