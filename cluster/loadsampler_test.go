package cluster

import (
	"context"
	"errors"
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/cluster/internal/clustertest"
	"dfs/test/must"
)

func TestSampler_SmoothsCPUAndKeepsValuesThatItCannotMeasure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var busy, fail atomic.Bool
		log := &clustertest.LogBuffer{}
		s := startSampler("/data", log.Logger(), gauges{
			cpu: func(context.Context) (float64, error) {
				if busy.Load() {
					return 1, nil
				}
				return 0, nil
			},
			memory: func(context.Context) (float64, error) {
				if fail.Load() {
					return 0, errors.New("no meminfo")
				}
				return 0.5, nil
			},
			disk: func(_ context.Context, dir string) (uint64, uint64, error) {
				if dir != "/data" {
					t.Errorf("the disk of %s is measured", dir)
				}
				return 100, 40, nil
			},
		})
		defer s.Close()
		synctest.Wait()
		if l := s.Load(); l.CPU != 0 || l.Memory != 0.5 || l.DiskTotalBytes != 100 || l.DiskFreeBytes != 40 {
			t.Errorf("first sample: %+v", l)
		}
		busy.Store(true)
		fail.Store(true)
		time.Sleep(2*time.Second + time.Millisecond)
		synctest.Wait()
		if l := s.Load(); math.Abs(l.CPU-0.51) > 1e-9 || l.Memory != 0.5 {
			t.Errorf("after two busy seconds: %+v, want CPU 0.51", l)
		}
		if !log.Contains("no meminfo") {
			t.Error("the failure is not logged")
		}
	})
}

func TestSampler_MeasuresThisMachine(t *testing.T) {
	s := StartSampler(t.TempDir(), clustertest.Log(t))
	defer s.Close()
	must.Happen(t, 5*time.Second, "memory and disk are measured", func() bool {
		l := s.Load()
		return l.Memory > 0 && l.Memory < 1 && l.DiskTotalBytes > 0 && l.DiskFreeBytes <= l.DiskTotalBytes &&
			l.CPU >= 0 && l.CPU <= 1
	})
}
