package arch

import (
	"fmt"
	"go/ast"
	"slices"
	"strings"
)

// Rule is a rule for the whole tree.
type Rule struct {
	Name  string
	Why   string
	Check func(*Package) []string // returns the violations in one package
}

// Rules lists all rules.
var Rules = []Rule{
	{"packages import only lower layers", "a layer can be understood, tested and replaced without those above it", checkLayers},
	{"fs imports the standard library only", "all packages use these types, and no library should force them to change",
		only("fs", isStandard)},
	{"the wire codec imports fs and the standard library only",
		"data stays on disks for years, so its format must not depend on a library",
		only("fs/wire", func(imp string) bool { return isStandard(imp) || imp == module+"fs" })},
	{"the state machine is pure", "all replicas must compute the same result: no clock, no random numbers, no goroutines, no I/O",
		never([]string{"raftmeta/state", "raftmeta/command"}, "time", "math/rand", "math/rand/v2", "crypto/rand", "os",
			"net", "sync", "context", "syscall")},
	{"metapb is imported by its codec only", "the rest of the code should not depend on generated types",
		importedBy("raftmeta/metapb", "raftmeta/metarpc")},
	{"blobpb is imported by its codecs only", "the rest of the code should not depend on generated types",
		importedBy("blob/blobpb", "blob/blobrpc", "blob/catalog")},
	{"clusterpb is imported by cluster only", "the rest of the code should not depend on generated types",
		importedBy("cluster/clusterpb", "cluster")},
	{"hashicorp/raft is used by raftmeta only",
		"raftmeta runs Raft, consensus adapts it, and storage stores its log; cmd/dfsnode/node needs the library's address type",
		libraryIn("github.com/hashicorp/raft", "raftmeta", "raftmeta/consensus", "raftmeta/storage", "cmd/dfsnode/node")},
	{"memberlist is used by cluster only", "one package runs the gossip protocol",
		libraryIn("github.com/hashicorp/memberlist", "cluster")},
	{"Badger is used by the stores only", "its users must know its pitfalls, so there should be few",
		libraryIn("github.com/dgraph-io/badger", "blob/badgerstore", "raftmeta/storage", "fs/tables")},
	{"the AWS SDK is used by backups and the S3 server only", "it is large, and nodes and mounts do not need it",
		libraryIn("github.com/aws/aws-sdk-go-v2", "cmd/dfs/backup", "fs/s3server")},
	{"the S3 server is used by the command dfs only", "its library is large, and nodes and mounts do not need it",
		importedBy("fs/s3server", "cmd/dfs")},
	{"go-fuse is used by fusefs only", "only fusefs handles kernel requests and errno values",
		libraryIn("github.com/hanwen/go-fuse", "fs/fusefs", "fs/fusefs/dispatch")},
	{"only tests import test/", "programs must not contain test code", checkTestImports},
	{"only cluster opens sockets", "TLS is then configured in one place", checkSockets},
	{"the command dfs prints with output.Printf", "it quotes names that could control the terminal", checkPrinting},
	{"only adapters use fs.LeaseCall", "a signature should show what a call takes; see fs/metacall", checkLeaseCalls},
	{"only frozen decoders ask whether bytes are left", "a new field gets a tag; see docs/dev/adding-an-operation.md", checkLeft},
	{"no init functions", "main shows everything that happens at start", checkInit},
	{"no catch-all packages", "the name of a package should say what it does", checkNames},
	{"libraries are used through their public interfaces", "private names change without notice", checkPrivate},
	{"lines end at about 120 columns", "they must fit beside another file", checkColumns},
}

// isStandard reports whether a package belongs to the standard library.
func isStandard(imp string) bool {
	first, _, _ := strings.Cut(imp, "/")
	return !strings.Contains(first, ".") && first != strings.TrimSuffix(module, "/")
}

// only returns a check that a package imports nothing but allowed packages.
func only(pkg string, allowed func(string) bool) func(*Package) []string {
	return func(p *Package) []string {
		var bad []string
		for _, imp := range p.Imports() {
			if p.Path == pkg && !allowed(imp) {
				bad = append(bad, fmt.Sprintf("%s imports %s", pkg, imp))
			}
		}
		return bad
	}
}

// never returns a check that packages do not import certain others.
func never(pkgs []string, forbidden ...string) func(*Package) []string {
	return func(p *Package) []string {
		var bad []string
		for _, imp := range p.Imports() {
			if slices.Contains(pkgs, owner(p.Path)) && slices.Contains(forbidden, imp) {
				bad = append(bad, fmt.Sprintf("%s imports %s", p.Path, imp))
			}
		}
		return bad
	}
}

// importedBy returns a check that only certain packages and tests import pkg.
func importedBy(pkg string, allowed ...string) func(*Package) []string {
	return func(p *Package) []string {
		if slices.Contains(p.Ours(), pkg) && !slices.Contains(allowed, owner(p.Path)) && layerOf(p.Path) != layerTest {
			return []string{fmt.Sprintf("%s imports %s", p.Path, pkg)}
		}
		return nil
	}
}

// libraryIn returns a check that only certain packages and tests import a library, including its
// subpackages and other major versions.
func libraryIn(library string, allowed ...string) func(*Package) []string {
	return func(p *Package) []string {
		var bad []string
		for _, imp := range p.Imports() {
			within := imp == library || strings.HasPrefix(imp, library+"/") || strings.HasPrefix(imp, library+"-")
			if within && !slices.Contains(allowed, owner(p.Path)) && layerOf(p.Path) != layerTest {
				bad = append(bad, fmt.Sprintf("%s imports %s", p.Path, imp))
			}
		}
		return bad
	}
}

func checkTestImports(p *Package) []string {
	var bad []string
	for _, imp := range p.Ours() {
		if strings.HasPrefix(imp, "test/") && layerOf(p.Path) != layerTest {
			bad = append(bad, fmt.Sprintf("%s imports %s", p.Path, imp))
		}
	}
	return bad
}

// checkSockets reports functions and types that open connections. The messenger calls only servers outside
// the cluster, to which the cluster's certificates mean nothing.
func checkSockets(p *Package) []string {
	if owner(p.Path) == "cluster" || layerOf(p.Path) == layerTest || p.Path == "cmd/dfsnode/node/internal/messenger" {
		return nil
	}
	makers := map[string][]string{
		"net": {"Dial", "DialTimeout", "DialTCP", "DialUDP", "Dialer", "Listen", "ListenTCP", "ListenUDP",
			"ListenPacket", "ListenConfig"},
		"http": {"ListenAndServe", "ListenAndServeTLS", "Get", "Post", "Head", "DefaultClient"},
		"grpc": {"Dial", "DialContext", "NewClient"},
		"tls":  {"Dial", "Listen"},
	}
	return selectors(p, func(pkg, name string) bool { return slices.Contains(makers[pkg], name) })
}

func checkPrinting(p *Package) []string {
	if !strings.HasPrefix(p.Path, "cmd/dfs/internal/") || p.Path == "cmd/dfs/internal/output" {
		return nil
	}
	return selectors(p, func(pkg, name string) bool { return pkg == "fmt" && (name == "Fprintf" || name == "Printf") })
}

// selectors reports uses of pkg.name.
func selectors(p *Package, match func(pkg, name string) bool) []string {
	var bad []string
	for _, f := range p.Files {
		ast.Inspect(f.Syntax, func(n ast.Node) bool {
			s, ok := n.(*ast.SelectorExpr)
			if !ok {
				return true
			}
			if x, ok := s.X.(*ast.Ident); ok && match(x.Name, s.Sel.Name) {
				bad = append(bad, fmt.Sprintf("%s uses %s.%s", f.Set.Position(s.Pos()), x.Name, s.Sel.Name))
			}
			return true
		})
	}
	return bad
}

func checkInit(p *Package) []string {
	if strings.HasSuffix(p.Path, "pb") { // generated
		return nil
	}
	var bad []string
	for _, f := range p.Files {
		for _, d := range f.Syntax.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && fn.Recv == nil && fn.Name.Name == "init" {
				bad = append(bad, fmt.Sprintf("%s is an init function", f.Set.Position(fn.Pos())))
			}
		}
	}
	return bad
}

func checkNames(p *Package) []string {
	for part := range strings.SplitSeq(p.Path, "/") {
		if slices.Contains([]string{"util", "utils", "common", "helper", "helpers", "misc", "shared"}, part) {
			return []string{fmt.Sprintf("%s has %q in its path", p.Path, part)}
		}
	}
	return nil
}

// checkPrivate reports the two ways to reach what another package does not export.
func checkPrivate(p *Package) []string {
	bad := selectors(p, func(pkg, name string) bool { return pkg == "reflect" && name == "NewAt" })
	for _, f := range p.Files {
		if strings.Contains(f.Text, "\n//go:linkname ") {
			bad = append(bad, f.Name+" uses go:linkname")
		}
	}
	return bad
}
