package config

import (
	"testing"

	"github.com/spf13/pflag"

	"dfs/test/must"
)

func TestNodeMemory_FollowsTheCgroupAndIncludesTheDisks(t *testing.T) {
	for _, x := range []struct {
		args             []string
		limit, own, disk Bytes // MiB
		warns            bool
	}{
		{nil, 0, 0, 256, false},
		{nil, 3072, 2048, 256, false},
		{nil, 400, 512, 128, true},
		{[]string{"--memory=0"}, 3072, 0, 256, false},
		{[]string{"--memory=1GiB"}, 3072, 1024, 256, false},
		{[]string{"--store=/a,/b,/c,/d"}, 3072, 1536, 128, false},
		{[]string{"--store=/a,/b", "--memory=8GiB"}, 0, 7680, 256, false},
		{[]string{"--store=/a", "--memory=512MiB"}, 0, 384, 128, false},
		{[]string{"--store=/a,/b,/c,/d,/e", "--memory=512MiB"}, 0, 384, 128, true},
	} {
		n, flags, limit := &Node{}, pflag.NewFlagSet("", pflag.ContinueOnError), uint64(x.limit<<20)
		n.Register(flags)
		must.Succeed(t, flags.Parse(x.args))
		FitNodeMemory(n, flags, limit)
		must.Succeed(t, n.Validate())
		if warning := MemoryWarning(n, limit); OwnMemory(n) != x.own<<20 || DiskMemory(n) != x.disk<<20 || x.warns != (warning != "") {
			t.Errorf("%v within %d MiB: %d and %d MiB, %q", x.args, x.limit, OwnMemory(n)>>20, DiskMemory(n)>>20, warning)
		}
	}
}

func TestMountCaches_ShrinkForACgroupUnlessTheyAreSet(t *testing.T) {
	for _, x := range []struct {
		args  []string
		limit uint64   // MiB
		want  [3]Bytes // MiB
	}{
		{nil, 0, [3]Bytes{64, 128, 256}},
		{nil, 4096, [3]Bytes{64, 128, 256}},
		{nil, 672, [3]Bytes{32, 64, 128}},
		{nil, 10, [3]Bytes{8, 8, 8}},
		{[]string{"--cache-memory=128MiB"}, 672, [3]Bytes{32, 128, 128}},
	} {
		m, flags := &Mount{Dir: "/mnt"}, pflag.NewFlagSet("", pflag.ContinueOnError)
		m.Register(flags)
		must.Succeed(t, flags.Parse(x.args))
		FitMountMemory(m, flags, x.limit<<20)
		must.Succeed(t, m.Validate())
		if got := [3]Bytes{m.DirtyMax >> 20, m.CacheMemory >> 20, m.CacheMetadata >> 20}; got != x.want {
			t.Errorf("%v within %d MiB: %d, want %d", x.args, x.limit, got, x.want)
		}
	}
}
