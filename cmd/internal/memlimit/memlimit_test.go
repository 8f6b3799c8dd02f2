package memlimit

import (
	"testing"
	"testing/fstest"
)

func TestRead_FindsTheLowestLimit(t *testing.T) {
	const (
		v1      = "40 36 0:36 / /cg/memory rw - cgroup cgroup rw,memory\n"
		v2      = "46 36 0:42 / /cg rw - cgroup2 cgroup2 rw\n"
		subtree = "40 36 0:36 /docker/a /cg rw - cgroup cgroup rw,memory\n"
		none    = "9223372036854771712\n"
	)
	for name, x := range map[string]struct {
		mounts, groups string
		files          map[string]string
		want           uint64
	}{
		"no cgroups":     {"", "", nil, 0},
		"v2 no limit":    {v2, "0::/a\n", map[string]string{"cg/a/memory.max": "max\n"}, 0},
		"v2 container":   {v2, "0::/\n", map[string]string{"cg/memory.max": "100\n"}, 100},
		"v2 slice":       {v2, "0::/a/b:c\n", map[string]string{"cg/a/b:c/memory.max": "200\n", "cg/a/memory.max": "100\n"}, 100},
		"v2 high":        {v2, "0::/a\n", map[string]string{"cg/a/memory.max": "200\n", "cg/a/memory.high": "100\n"}, 100},
		"v2 outside":     {v2, "0::/../b\n", map[string]string{"cg/memory.max": "100\n"}, 0},
		"v1 no limit":    {v1, "4:memory:/a\n", map[string]string{"cg/memory/a/memory.limit_in_bytes": none}, 0},
		"v1 beside v2":   {v1 + v2, "5:cpu:/b\n4:memory:/a\n0::/\n", map[string]string{"cg/memory/a/memory.limit_in_bytes": "100\n"}, 100},
		"v1 container":   {subtree, "4:memory:/docker/a\n", map[string]string{"cg/memory.limit_in_bytes": "100\n"}, 100},
		"v1 other mount": {subtree, "4:memory:/docker/ab\n", map[string]string{"cg/memory.limit_in_bytes": "100\n"}, 0},
		"v1 hidden parent": {subtree, "4:memory:/docker/a\n",
			map[string]string{"cg/memory.limit_in_bytes": none, "cg/memory.stat": "rss 1\nhierarchical_memory_limit 100\nx 2\n"}, 100},
	} {
		root := fstest.MapFS{"proc/self/mountinfo": {Data: []byte(x.mounts)}, "proc/self/cgroup": {Data: []byte(x.groups)}}
		for file, content := range x.files {
			root[file] = &fstest.MapFile{Data: []byte(content)}
		}
		if got := read(root); got != x.want {
			t.Errorf("%s: got %d, want %d", name, got, x.want)
		}
	}
}
