package knob

import (
	"os"
	"syscall"
)

// ReachedVariable is the environment variable that names the file behind Reached.
const ReachedVariable = "DFS_REACHED"

// Reached has one byte for each block of code that test/sim/coverage watches. The block sets it to 1.
// The bytes are a shared mapping, so they outlive a process that is killed.
var Reached = mapFile(os.Getenv(ReachedVariable))

func mapFile(path string) []byte {
	if path == "" {
		return nil
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		panic(err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		panic(err)
	}
	data, err := syscall.Mmap(int(f.Fd()), 0, int(info.Size()), syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
	if err != nil {
		panic(err)
	}
	return data
}
