// Package dice gives tests random numbers that are the same in each run. So a rare old fault cannot fail
// an unrelated change. "make soak" searches for such faults: it sets TEST_SEED to a new number.
//
// Caveat: the scheduler and the product's own random choices do not follow the seed. Only in test/sim
// do they.
package dice

import (
	"cmp"
	"flag"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"runtime"
	"strconv"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"dfs/test/must"
)

var seed = sync.OnceValue(func() uint64 {
	n, err := strconv.ParseUint(cmp.Or(os.Getenv("TEST_SEED"), "1"), 10, 64)
	if err != nil || n == 0 {
		panic("TEST_SEED must be a number above 0")
	}
	return n
})

// Rand returns the generator of the calling function, so other functions do not change its numbers.
// Several goroutines may use it.
func Rand() *rand.Rand { return ofCaller() }

// N is rand.N with the generator of the calling function.
func N[Int ~int | ~int64 | ~uint64](n Int) Int { return Int(ofCaller().Int64N(int64(n))) }

// Check is rapid.Check with the seed, unless the flag -rapid.seed gives another one.
func Check(t *testing.T, property func(*rapid.T)) {
	t.Helper()
	seedRapid()
	rapid.Check(t, property)
}

var seedRapid = sync.OnceFunc(func() {
	if value := flag.Lookup("rapid.seed").Value; value.String() == "0" {
		must.Do(value.Set(fmt.Sprint(seed())))
	}
})

var (
	mu         sync.Mutex // guards generators and their sources
	generators = map[string]*rand.Rand{}
)

func ofCaller() *rand.Rand {
	pc, _, _, _ := runtime.Caller(2)
	name := runtime.FuncForPC(pc).Name()
	mu.Lock()
	defer mu.Unlock()
	if generators[name] == nil {
		generators[name] = rand.New(lockedSource{rand.NewPCG(seed(), uint64(crc32.ChecksumIEEE([]byte(name))))})
	}
	return generators[name]
}

type lockedSource struct{ rand.Source }

func (s lockedSource) Uint64() uint64 {
	mu.Lock()
	defer mu.Unlock()
	return s.Source.Uint64()
}
