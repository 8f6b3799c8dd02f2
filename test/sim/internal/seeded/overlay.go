// Package seeded makes Go's own choices follow a seed: the order of goroutines, of timers that are
// due together, of the cases of a select, and of maps.
//
// Go has no interface for that. So the simulation, and nothing else, is built with an overlay that
// changes a few lines of the standard library. A goroutine then runs until it blocks, and the
// simulation's own data needs no locks.
package seeded

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"dfs/test/internal/overlay"
)

// Tag is the build tag that must be set together with the overlay.
const Tag = "seeded"

// Toolchain is the version of Go that the edits were made for.
const Toolchain = "go1.26.12"

const refusedLoop = "the order of this map depends on the addresses in its keys; see test/sim/internal/seeded"

// edit replaces text that occurs exactly once in a file. In with, "@" stands for that text.
type edit struct{ file, text, with string }

var edits = []edit{
	// Maps and math/rand get the state without advancing it. Libraries make maps at their first use,
	// so a run would otherwise depend on the runs before it.
	{"runtime/rand.go", "func rand() uint64 {", "@ if Seed != 0 && getg().bubble != nil { return Seed }"},
	{"runtime/rand.go", "// OS-specific startup can set startupRand", `
		var Seed, FirstSeed uint64
		func Goroutine() uint64 { return getg().goid }
		func seededRand() uint32 {
			if Seed == 0 { return cheaprand() }
			Seed ^= Seed << 13; Seed ^= Seed >> 7; Seed ^= Seed << 17
			return uint32(Seed >> 32)
		}
		@`},
	// The choices of one instant do not depend on those before it; see cluster.Env.Dice.
	{"runtime/synctest.go", "bubble.now = next", "@; if Seed != 0 { Seed = (FirstSeed+uint64(next))*0x9e3779b97f4a7c15 | 1 }"},
	{"runtime/alg.go", "hashkey[i] = uintptr(bootstrapRand())", "hashkey[i] = uintptr(i+1) * 0x9e3779b9"},
	{"runtime/alg.go", "key[i] = bootstrapRand()", "key[i] = uint64(i+1) * 0x9e3779b97f4a7c15"},
	{"runtime/select.go", "cheaprandn(uint32(norder + 1))", "seededRand() % uint32(norder + 1)"},
	{"runtime/time.go", "t.rand = cheaprand()", "t.rand = seededRand()"},
	{"runtime/proc.go", "func runqput(pp *p, gp *g, next bool) {",
		"@ if Seed != 0 { next = gp.bubble != nil && seededRand()%2 == 0 }"},

	// Addresses differ from run to run, so they must not decide the order of a map. With one hash for all
	// keys, such a map can have some hundred entries. Other keys with addresses, such as structs, keep
	// their hashes because their maps may be larger. A loop over such a map panics.
	{"internal/abi/map.go", "Hasher    func(", "KeyHash func("},
	{"internal/abi/map.go", "type MapType struct {", `
		func (mt *MapType) Hasher(key unsafe.Pointer, seed uintptr) uintptr {
			if mt.hasOneHash() { return 0 }
			return mt.KeyHash(key, seed)
		}
		func (mt *MapType) hasOneHash() bool {
			k := mt.Key.Kind()
			return k == Pointer && mt.Key.Elem().Kind() == Struct || k == Interface || k == Chan
		}
		func (mt *MapType) IsOrderedByAddress() bool { return !mt.hasOneHash() && hasAddress(mt.Key) }
		func hasAddress(t *Type) bool {
			switch t.Kind() {
			case Array:
				return hasAddress(t.Elem())
			case Struct:
				for _, f := range t.StructType().Fields { if hasAddress(f.Typ) { return true } }
				return false
			}
			return t.Pointers() && t.Kind() != String
		}
		@`},
	{"internal/runtime/maps/table.go", "func (it *Iter) Init(typ *abi.MapType, m *Map) {",
		`@ if typ.IsOrderedByAddress() { panic("` + refusedLoop + `") }`},
	{"reflect/map.go", "mt.Hasher =", "mt.KeyHash ="},
	{"hash/maphash/maphash_runtime.go", ").Hasher", ").KeyHash"},
	{"internal/sync/hashtriemap.go", "mapType.Hasher", "mapType.KeyHash"},

	// A select starts the timers of its channels in the order of their addresses, and each start
	// draws a number. So channels are ordered by age instead.
	{"runtime/chan.go", "lock mutex\n}", "lock mutex; serial uintptr }\nvar channelsMade atomic.Uintptr"},
	{"runtime/chan.go", "c.dataqsiz = uint(size)", "@; c.serial = channelsMade.Add(1)"},
	{"runtime/select.go", "return uintptr(unsafe.Pointer(c))", "return c.serial"},

	// Real time must neither preempt a goroutine nor hand over a mutex.
	{"runtime/proc.go", "func retake(now int64) uint32 {", "@ if Seed != 0 { return 0 }"},
	{"internal/sync/mutex.go", "starvationThresholdNs = 1e6", "starvationThresholdNs = 1e18"},

	// A goroutine can be delayed before it locks a mutex, and fake time passes while others wait for it.
	{"runtime/runtime2.go", "var isIdleInSynctest = [len(waitReasonStrings)]bool{",
		"@ waitReasonSyncMutexLock: true, waitReasonSyncRWMutexLock: true, waitReasonSyncRWMutexRLock: true,"},
	{"sync/mutex.go", "import (", `@ "internal/runtime/sys"`},
	{"sync/mutex.go", "func (m *Mutex) Lock() {",
		"var BeforeLock func(uintptr)\n//go:noinline\n@ if BeforeLock != nil { BeforeLock(sys.GetCallerPC()) }"},
}

// Overlay returns the changed files of the Go installation in goroot, by their paths.
func Overlay(goroot string) (overlay.Files, error) {
	files := overlay.Files{}
	for _, e := range edits {
		path := filepath.Join(goroot, "src", e.file)
		if files[path] == "" {
			source, err := os.ReadFile(path)
			if err != nil {
				return nil, err
			}
			files[path] = string(source)
		}
		if n := strings.Count(files[path], e.text); n != 1 {
			return nil, fmt.Errorf("%s contains %q %d times, want once; adapt test/sim/internal/seeded", e.file, e.text, n)
		}
		files[path] = strings.Replace(files[path], e.text, strings.Replace(e.with, "@", e.text, 1), 1)
	}
	return files, nil
}
