package arch

import (
	"fmt"
	"slices"
	"strings"
)

// layers assigns each package to a layer. A package may import packages of lower layers, and those
// of its own layer that sameLayer lists.
var layers = map[string]int{
	"fs": 0, "fs/spans": 0, "fs/wire": 0, "fs/tables": 0, "fs/retry": 0, "fs/durable": 0, "fs/keyring": 0,
	"fs/buffers": 0, "fs/lazycontext": 0, "fs/broadcast": 0, "raftmeta/command": 0, "raftmeta/metapb": 0,
	"raftmeta/hclogger": 0, "blob/blobpb": 0, "cluster/clusterpb": 0, "cluster/sockowner": 0, "fs/textfile": 0,
	"raftmeta/internal/longlock": 0, "fs/metacall": 0, "fs/mounttable": 0, "fs/userdb": 0,

	"raftmeta/state": 1, "raftmeta/state/statetest": 1, "raftmeta/metarpc": 1, "raftmeta/reservations": 1,
	"raftmeta/space": 1, "raftmeta/storage": 1, "fs/lease": 1, "raftmeta/leases": 1, "raftmeta/consensus": 1,
	"fs/lock": 1, "raftmeta/changes": 1, "raftmeta/internal/refusal": 1, "raftmeta/internal/votewatch": 1,
	"cluster": 1, "cluster/pki": 1, "cluster/placement": 1, "cluster/rpcerr": 1, "cluster/directcall": 1,
	"blob": 1, "blob/badgerstore": 1, "blob/memstore": 1, "blob/blobrpc": 1, "blob/blobtest": 1, "blob/diskcache": 1,
	"blob/disks": 1, "blob/stripe": 1,

	"fs/vfs/blobcache": 1, "fs/vfs/dirty": 1, "fs/vfs/session": 1, "fs/vfs/mapped": 1, "fs/vfs/locktable": 1,
	"fs/vfs/internal/losses": 1, "fs/vfs/internal/oplock": 1, "fs/vfs/internal/baseline": 1,
	"fs/vfs/redo": 1, "fs/vfs/savedlog": 1, "fs/vfs/stride": 1, "fs/vfs/atime": 1, "fs/vfs/uplink": 1,
	"fs/vfs/tasks": 1, "fs/vfs/journal": 1, "fs/vfs/reservation": 1,

	"fs/vfs": 2, "fs/vfs/cache": 2, "fs/vfs/client": 2, "fs/vfs/writeback": 2, "fs/vfs/locks": 2, "fs/vfs/blobreader": 2,
	"raftmeta": 2, "raftmeta/leader": 2, "raftmeta/memleader": 2, "blob/catalog": 2, "blob/replica": 2, "blob/compact": 2,

	"fs/fusefs": 3, "fs/fusefs/dispatch": 1, "fs/access": 3, "fs/rest": 3, "fs/webdav": 3, "fs/s3server": 3,
	"fs/treecopy": 3, "fs/csi": 3, "fs/vfs/vfstest": 3,
}

// All packages below cmd/ are in layerCmd, and all below test/ in layerTest.
const (
	layerCmd  = 4
	layerTest = 5
)

// sameLayer lists the allowed imports within a layer, each with its reason.
var sameLayer = []struct{ from, to, why string }{
	{"fs/spans", "fs", "it records the error codes of fs"},
	{"fs/metacall", "fs", "it adapts typed requests to fs.Meta"},
	{"fs/tables", "fs", "it returns the errors of fs"},
	{"fs/tables", "fs/durable", "it replaces a manifest, which must survive a power cut"},
	{"fs/textfile", "fs", "it returns the errors of fs"},
	{"fs/durable", "fs", "it returns the errors of fs"},
	{"fs/keyring", "fs", "it returns the errors of fs"},
	{"fs/keyring", "fs/textfile", "people write the file with the master keys"},
	{"fs/keyring", "fs/durable", "it must not lose its file"},
	{"raftmeta/command", "fs", "commands contain types of fs"},
	{"raftmeta/command", "fs/wire", "it encodes the commands"},
	{"raftmeta/state/statetest", "raftmeta/state", "it generates commands for the state machine"},
	{"raftmeta/storage", "raftmeta/state", "it stores what the state machine reads and writes"},
	{"raftmeta/storage", "raftmeta/space", "it asks before each write whether the disk has room"},
	{"raftmeta/consensus", "raftmeta/storage", "it compares the checksums of the stored states"},
	{"raftmeta/leases", "fs/lease", "it runs the leader's half of the lease protocol"},
	{"raftmeta/changes", "raftmeta/state", "it looks up the names of changed files while transactions are applied"},
	{"raftmeta/memleader", "raftmeta/leader", "it runs the real leader on a log in memory, for tests"},
	{"raftmeta", "raftmeta/leader", "a node runs a leader on its log for each of its terms"},
	{"raftmeta/metarpc", "cluster/rpcerr", "all RPCs encode errors in the same way"},
	{"blob/blobrpc", "cluster/rpcerr", "all RPCs encode errors in the same way"},
	{"cluster", "cluster/rpcerr", "all RPCs encode errors in the same way"},
	{"cluster", "cluster/directcall", "it makes and serves unary calls with it"},
	{"cluster", "cluster/pki", "it uses the credentials for TLS, and checks the role in them"},
	{"blob/compact", "blob/catalog", "like replica, it goes through the metadata only when that has changed"},
	{"blob/replica", "blob/catalog", "it asks what the metadata says about the blobs of its node"},
	{"blob/badgerstore", "blob", "it implements the interface"},
	{"blob/disks", "blob", "it makes one store of several"},
	{"blob/memstore", "blob", "it implements the interface"},
	{"blob/blobrpc", "blob", "it implements the interface"},
	{"blob/diskcache", "blob", "it wraps the interface"},
	{"fs/vfs/blobcache", "blob", "it stores parts of blobs"},
	{"fs/vfs/mapped", "fs/vfs/dirty", "a twin costs memory as dirty data does"},
	{"fs/vfs/redo", "fs/vfs/dirty", "it joins writes"},
	{"fs/vfs/redo", "fs/vfs/stride", "it clones a large file in steps"},
	{"fs/vfs/redo", "fs/vfs/savedlog", "it saves its entries there"},
	{"fs/vfs/redo", "fs/vfs/journal", "it has the operations of the journal"},
	{"fs/vfs/uplink", "blob", "the store reports its progress"},
	{"fs/vfs/locktable", "fs/lock", "it keeps ranges of locks"},
	{"fs/vfs/locktable", "fs/vfs/session", "locks belong to the session under which they were granted"},
	{"fs/vfs/mapped", "fs/vfs/session", "pages belong to the session under which they were read"},
	{"fs/vfs/client", "fs/vfs/cache", "it answers from the cache, and brings it the leader's answers"},
	{"fs/vfs/writeback", "fs/vfs/cache", "it applies operations to the cache, and flushes before a lease is released"},
	{"fs/vfs/writeback", "fs/vfs/client", "it acquires leases and commits transactions"},
	{"fs/vfs/locks", "fs/vfs/cache", "a lock counts only while the leases are valid"},
	{"fs/vfs/locks", "fs/vfs/client", "locks belong to the session"},
	{"fs/vfs/locks", "fs/vfs/writeback", "it flushes before it releases a write lock"},
	{"fs/vfs", "fs/vfs/blobreader", "it is a part of a mount"},
	{"fs/vfs", "fs/vfs/cache", "it is a part of a mount"},
	{"fs/vfs", "fs/vfs/client", "it is a part of a mount"},
	{"fs/vfs", "fs/vfs/locks", "it is a part of a mount"},
	{"fs/vfs", "fs/vfs/writeback", "it is a part of a mount"},
	{"fs/rest", "fs/access", "it serves files with the permissions of a user"},
	{"fs/webdav", "fs/access", "it serves files with the permissions of a user"},
	{"fs/s3server", "fs/access", "it serves files with the permissions of a user"},
	{"fs/csi", "fs/access", "it finds and removes files by path"},
	{"fs/csi", "fs/treecopy", "it clones volumes"},
	{"fs/fusefs", "fs/treecopy", "it restores files from snapshots"},
	{"fs/access", "fs/treecopy", "it clones trees for a user"},
	{"fs/fusefs", "fs/access", "it clones trees with the permissions of a user"},
	{"fs/csi", "fs/fusefs", "it asks whether a mount is alive"},
	{"blob/blobtest", "blob", "it tests the interface"},
}

// owner returns the package that a package below an internal/ is a part of, and otherwise the package
// itself. All rules treat the parts of a package like the package.
func owner(pkg string) string {
	if parent, _, ok := strings.Cut(pkg, "/internal/"); ok && parent != "cmd" {
		return parent
	}
	return pkg
}

// layerOf returns the layer of a package, or -1 if it has none.
func layerOf(pkg string) int {
	switch {
	case strings.HasPrefix(pkg, "cmd/"):
		return layerCmd
	case strings.HasPrefix(pkg, "test/"):
		return layerTest
	}
	if f, ok := layers[pkg]; ok { // an internal package may be in a lower layer than its owner
		return f
	}
	if f, ok := layers[owner(pkg)]; ok {
		return f
	}
	return -1
}

// checkLayers reports imports that are not allowed.
func checkLayers(p *Package) []string {
	from := layerOf(p.Path)
	if from < 0 {
		return []string{fmt.Sprintf("%s has no layer; add it to test/arch/layers.go", p.Path)}
	}
	var bad []string
	for _, imp := range p.Ours() {
		if to := layerOf(imp); to < from || to == from && allowedInLayer(p.Path, imp) {
			continue
		}
		bad = append(bad, fmt.Sprintf("%s (layer %d) imports %s (layer %d)", p.Path, from, imp, layerOf(imp)))
	}
	return bad
}

// allowedInLayer reports whether an import within a layer is allowed.
func allowedInLayer(from, to string) bool {
	from, to = owner(from), owner(to)
	if from == to || layerOf(from) >= layerCmd { // commands and tests may share packages
		return true
	}
	return slices.ContainsFunc(sameLayer, func(n struct{ from, to, why string }) bool { return n.from == from && n.to == to })
}
