// Package diskprocess runs the blob store on one disk in a process of its own, so that a disk that
// fails or hangs cannot stop the node (see blob/disks/DESIGN.md).
//
// [Start] starts the process: the same program, which calls [Main]. The two are connected by
//
//	standard input    config, then commands; at its end the process closes the store and exits
//	standard output   reports, at least one a second if the disk responds
//	standard error    log messages, and the stacks of a crash
//	descriptor 3      a socket on which the node sends further sockets; these carry the calls of
//	                  blob.Store (packages blobrpc and directcall)
//
// The first three are JSON, one message a line.
package diskprocess

import (
	"time"

	"golang.org/x/time/rate"

	"dfs/blob"
	"dfs/fs"
)

// Config says what the process is to open. Without Keys, new blobs are not encrypted.
type Config struct {
	Path   string // of the disk; the store is in the directory "blobs" there
	Node   fs.NodeID
	Create bool // start a new store if there is none
	// Apart is the node's data directory. A new store is not created on its filesystem, nor by mistake on
	// that of "/": then the disk is not mounted.
	Apart string

	Keys                   [][]byte // as returned by keyring.Keys.Plain
	Compress               bool
	ReserveBytes, MaxBytes uint64 // see badgerstore.Config
	MemoryBytes            uint64 // that the process tries not to exceed; 0: no limit
	Debug                  bool   // log debug messages, too
	// StartLog limits the messages that are logged until the store is open. All attempts to open one disk
	// share it. nil: no limit.
	StartLog *rate.Limiter `json:"-"`
}

// command is sent to a running process.
type command struct{ Cluster string }

// report is sent by the process. An empty one says that it makes progress with opening the store.
type report struct {
	Usage   *blob.Usage   // set when the store is open
	Cluster string        // the id in the store; sent with Usage
	Device  uint64        // of the store's filesystem; sent with Usage
	Class   string        // of the disk, as the kernel tells it; sent with Usage
	Sync    time.Duration // see fs.DiskStatus.SyncTime; sent with Usage
	Error   string        // why the process ends
	Code    fs.Code       // of the error
}

const (
	storeName = "blobs"
	// requested is the environment variable that makes the program call Main.
	requested = "DFS_DISK_PROCESS"

	reportEvery = time.Second
	hangsAfter  = 5 * time.Second // without a report
	hangMax     = time.Minute     // without a report; then the disk has failed
	closeMax    = 5 * time.Second
	killMax     = time.Second // until a killed process counts as waiting for its disk
)
