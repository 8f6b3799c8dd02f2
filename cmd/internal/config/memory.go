package config

import (
	"fmt"

	"github.com/spf13/pflag"

	"dfs/fs"
)

const (
	// memoryMin is the least --memory. With less, collecting garbage would take most of the processor time.
	memoryMin = Bytes(512 << 20)
	// The process of each --store gets a part of --memory within these bounds.
	diskMemoryMin, diskMemoryMax = Bytes(128 << 20), Bytes(256 << 20)
)

// FitNodeMemory chooses --memory for the limit of a cgroup, unless the user has set it, even to 0. A third of
// the limit is left to the kernel's cache. A limit of 0 is none. Call it after Load.
func FitNodeMemory(n *Node, flags *pflag.FlagSet, limit uint64) {
	if limit > 0 && !flags.Changed("memory") {
		n.Memory = max(Bytes(limit/3*2), memoryMin)
	}
}

// DiskMemory returns the memory for the process of each --store. Together they get a quarter of --memory.
func DiskMemory(n *Node) Bytes {
	if n.Memory == 0 {
		return diskMemoryMax
	}
	return min(max(n.Memory/4/Bytes(max(len(n.Stores), 1)), diskMemoryMin), diskMemoryMax)
}

// OwnMemory returns the part of --memory that is left to the node's own process; 0: no limit.
func OwnMemory(n *Node) Bytes {
	if n.Memory == 0 {
		return 0
	}
	return max(n.Memory-min(n.allDisksMemory(), n.Memory), memoryMin-diskMemoryMin)
}

func (n *Node) allDisksMemory() Bytes { return Bytes(len(n.Stores)) * DiskMemory(n) }

// MemoryWarning returns a text if the node needs more than --memory or the limit of its cgroup. The node
// starts all the same, because it may have run so for a long time.
func MemoryWarning(n *Node, limit uint64) string {
	switch need, allowed := OwnMemory(n)+n.allDisksMemory(), Bytes(limit); {
	case n.Memory == 0:
	case limit > 0 && need >= allowed:
		return fmt.Sprintf("this node may take %s of memory, but its container or unit allows only %s; raise that limit",
			&need, &allowed)
	case need > n.Memory:
		return fmt.Sprintf("--memory %s is too little for %d disks, so this node may take %s; raise it",
			&n.Memory, len(n.Stores), &need)
	}
	return ""
}

// FitMountMemory shrinks the caches that the user has not set, so that all defaults would take at
// most a third of the limit of a cgroup. The process needs up to twice as much. A limit of 0 is
// none. Call it once, when all flags are set.
func FitMountMemory(m *Mount, flags *pflag.FlagSet, limit uint64) {
	share := float64(limit/3) / float64(dirtyMaxDefault+cacheMemoryDefault+cacheMetadataDefault)
	if limit == 0 || share >= 1 {
		return
	}
	for name, size := range map[string]*Bytes{"dirty-max": &m.DirtyMax, "cache-memory": &m.CacheMemory,
		"cache-metadata": &m.CacheMetadata} {
		if !flags.Changed(name) {
			*size = max(Bytes(share*float64(*size))&^(1<<20-1), 2*fs.BlobMax)
		}
	}
}

const dirtyMaxDefault, cacheMemoryDefault, cacheMetadataDefault = 64 << 20, 128 << 20, 256 << 20
