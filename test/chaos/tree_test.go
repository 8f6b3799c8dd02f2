package chaos

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"

	"dfs/test/harness"
)

// treeDir is the directory of the files that live longer than a round.
const treeDir = "tree"

// Directories in treeDir. Only tasks of the operator use the last two.
var (
	userDirs = []string{"a", "a/inner", "b"}
	allDirs  = slices.Concat(userDirs, []string{"cold", "scratch"})
)

// tree is a model of treeDir, and changes the real one in the same way. Each change makes a new
// version. The file "version" in the directory says which one it has, and whether the next change has
// begun. So each snapshot and backup can be compared with the model, whenever it was made.
type tree struct {
	t      *testing.T
	chance *rand.Rand
	mounts []*harness.Mount

	files    map[string]file // the present ones
	versions []version
	names    int // how many were used
}

// file is a regular file or a directory. Data has no zeros, apart from holes.
type file struct {
	mode uint32
	dir  bool
	data []byte // is never changed in place
	sum  string
}

func regular(mode uint32, data []byte) file {
	return file{mode: mode, data: data, sum: fmt.Sprintf("%x", sha256.Sum256(data))}
}

// version describes each file, as listScript does.
type version struct {
	files   map[string]string
	changed []string // the paths in which it differs from the version before
}

func newTree(t *testing.T, chance *rand.Rand, mounts []*harness.Mount) *tree {
	x := &tree{t: t, chance: chance, mounts: mounts, files: map[string]file{}}
	for _, dir := range allDirs {
		x.files[dir] = file{mode: 0o755, dir: true}
	}
	mounts[0].Sh(waitMax, fmt.Sprintf("mkdir %[1]s; cd %[1]s; mkdir -m 755 %s; echo 0 >version; sync version . ..",
		treeDir, strings.Join(allDirs, " ")))
	x.record()
	return x
}

func (x *tree) version() int { return len(x.versions) - 1 }

func (x *tree) record(changed ...string) {
	v := version{files: map[string]string{}, changed: changed}
	for name, f := range x.files {
		v.files[name] = fmt.Sprintf("%o %s", f.mode, cmp.Or(f.sum, "directory"))
	}
	x.versions = append(x.versions, v)
}

// change runs a script in the directory, on any mount. The caller has changed x.files in the same way,
// at and below the paths in changed. The script syncs what it writes.
func (x *tree) change(script string, stdin []byte, changed ...string) {
	x.t.Helper()
	script = fmt.Sprintf(`umask 022; mark() { echo "$1" >version.new; sync version.new; mv version.new version; sync .; }
		mark "%d changing"; %s; mark %d`, x.version(), script, x.version()+1)
	m := pick(x.chance, x.mounts)
	if err := (harness.Command{Dir: m.Path(treeDir), Argv: []string{"sh", "-ec", script}, Stdin: string(stdin),
		Timeout: waitMax}).Exec().Failure(); err != nil {
		x.t.Fatalf("on %s: %s: %v", m.Dir, script, err)
	}
	x.record(changed...)
}

func pick[T any](chance *rand.Rand, from []T) T { return from[chance.IntN(len(from))] }

// noise returns n random bytes without zeros.
func (x *tree) noise(n int) []byte {
	data := make([]byte, n)
	_, _ = rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, x.chance.Uint64()))).Read(data) // never fails
	for i := range data {
		data[i] = max(data[i], 1)
	}
	return data
}

// newName returns a name in a directory that was never used.
func (x *tree) newName(dir, prefix string) string {
	x.names++
	return fmt.Sprintf("%s/%s%d", dir, prefix, x.names)
}

func (x *tree) create(name string, size int) {
	x.t.Helper()
	x.files[name] = regular(0o644, x.noise(size))
	x.change(fmt.Sprintf("dd of=%s bs=1M iflag=fullblock conv=fsync status=none", name), x.files[name].data, name)
}

// write writes n bytes from an offset on, and syncs after each piece.
func (x *tree) write(name string, at, n, piece int) {
	x.t.Helper()
	old, more := x.files[name], x.noise(n)
	x.files[name] = regular(cmp.Or(old.mode, 0o644), slices.Concat(old.data[:at], more, old.data[min(at+n, len(old.data)):]))
	x.change(fmt.Sprintf("dd of=%s seek=%d bs=%d iflag=fullblock oflag=seek_bytes,sync conv=notrunc status=none", name,
		at, piece), more, name)
}

func (x *tree) punch(name string, at, n int) {
	x.t.Helper()
	data := slices.Clone(x.files[name].data)
	clear(data[at : at+n])
	x.files[name] = regular(x.files[name].mode, data)
	x.change(fmt.Sprintf("fallocate --punch-hole --offset %d --length %d %[3]s; sync %[3]s", at, n, name), nil, name)
}

// clone makes a copy that shares the data.
func (x *tree) clone(from, to string) {
	x.t.Helper()
	x.files[to] = x.files[from]
	x.change(fmt.Sprintf("cp -p %s %[2]s; sync %[2]s", from, to), nil, to)
}

func (x *tree) rename(from, to string) {
	x.t.Helper()
	x.files[to] = x.files[from]
	delete(x.files, from)
	x.change(fmt.Sprintf("mv %s %[2]s; sync %[2]s %s", from, to, path.Dir(from)), nil, from, to)
}

// remove removes a file, or a directory with everything in it.
func (x *tree) remove(name string) {
	x.t.Helper()
	x.drop(name)
	x.change(fmt.Sprintf("rm -r %s; sync %s", name, path.Dir(name)), nil, name)
}

func within(name, dir string) bool { return name == dir || strings.HasPrefix(name, dir+"/") }

// userFile begins the names of the files that changeAtRandom may change.
const userFile = "f"

// userFilesMax keeps the tree small enough to be read in each round.
const userFilesMax = 12

// changeAtRandom does what users do.
func (x *tree) changeAtRandom() {
	x.t.Helper()
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(x.files)), func(name string) bool {
		return !strings.HasPrefix(path.Base(name), userFile)
	})
	fresh := x.newName(pick(x.chance, userDirs), userFile)
	if len(names) == 0 || len(names) < userFilesMax && x.chance.IntN(3) == 0 {
		x.create(fresh, 1+x.chance.IntN(pick(x.chance, []int{4 << 10, 200 << 10, 2 << 20})))
		return
	}
	name := pick(x.chance, names)
	f := x.files[name]
	at := x.chance.IntN(len(f.data))
	switch kind := x.chance.IntN(6); {
	case kind == 0:
		x.write(name, at, 1+x.chance.IntN(200<<10), 1<<20)
	case kind == 1:
		x.punch(name, at, 1+x.chance.IntN(len(f.data)-at))
	case kind == 2 && len(names) < userFilesMax:
		x.clone(name, fresh)
	case kind == 3:
		x.rename(name, fresh)
	case kind == 4:
		f.mode = pick(x.chance, []uint32{0o600, 0o640, 0o755})
		x.files[name] = f
		x.change(fmt.Sprintf("chmod %o %[2]s; sync %[2]s", f.mode, name), nil, name)
	default:
		x.remove(name)
	}
}

// listScript prints the version of a copy of treeDir, and a line for each file.
const listScript = `cat version
find . -mindepth 1 ! -type f -printf '%P %m directory\n'
find . -type f ! -name 'version*' -printf '%P %m\n' | while read -r name mode; do sum=$(sha256sum <"$name"); echo "$name $mode ${sum%% *}"; done`

// span says which versions a copy of the tree may have.
type span struct{ first, last int }

// compare returns an error unless root has the tree in one of some versions.
func (x *tree) compare(root string, want span) error {
	r := harness.Command{Argv: []string{"bash", "-eo", "pipefail", "-c",
		`cd "$0"; ` + listScript, path.Join(root, treeDir)}, Timeout: waitMax}.Exec()
	if err := r.Failure(); err != nil {
		return fmt.Errorf("read %s: %w", root, err)
	}
	if err := x.compareList(r.Out, want); err != nil {
		return fmt.Errorf("%s: %w", root, err)
	}
	return nil
}

func (x *tree) compareList(list string, want span) error {
	mark, list, _ := strings.Cut(list, "\n")
	n, changing := -1, strings.HasSuffix(mark, " changing")
	_, _ = fmt.Sscan(mark, &n) // n stays -1 if there is no number
	if n < want.first || n > want.last || changing && n == want.last {
		return fmt.Errorf("it has version %q, want %d to %d", mark, want.first, want.last)
	}
	found := map[string]string{}
	for line := range strings.Lines(list) {
		name, description, _ := strings.Cut(strings.TrimSpace(line), " ")
		found[name] = description
	}
	all := maps.Clone(found)
	maps.Copy(all, x.versions[n].files)
	var wrong []string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if changing && slices.ContainsFunc(x.versions[n+1].changed, func(dir string) bool { return within(name, dir) }) {
			continue
		}
		if got, want := found[name], x.versions[n].files[name]; got != want {
			wrong = append(wrong, fmt.Sprintf("%s is %q, want %q", name, got, want))
		}
	}
	if len(wrong) > 0 {
		return fmt.Errorf("in version %q:\n%s", mark, strings.Join(wrong, "\n"))
	}
	return nil
}

func TestTreeModel_NoticesEachDifference(t *testing.T) {
	x := &tree{versions: []version{
		{files: map[string]string{"f": "644 old", "g": "644 same"}},
		{files: map[string]string{"f": "644 new", "g": "644 same"}, changed: []string{"f"}},
	}}
	for _, c := range []struct {
		list  string
		want  span
		right bool
	}{
		{"0\nf 644 old\ng 644 same\n", span{0, 1}, true},
		{"0 changing\nf 644 half\ng 644 same\n", span{0, 1}, true},
		{"0 changing\nf 644 half\ng 644 other\n", span{0, 1}, false},
		{"0\nf 644 old\ng 644 same\n", span{1, 1}, false},
		{"1\nf 644 new\ng 644 same\n", span{0, 0}, false},
		{"1\nf 644 old\ng 644 same\n", span{0, 1}, false},
		{"1\nf 644 new\ng 600 same\n", span{0, 1}, false},
		{"1\nf 644 new\n", span{0, 1}, false},
		{"1\nf 644 new\ng 644 same\nh 644 more\n", span{0, 1}, false},
		{"", span{0, 1}, false},
	} {
		if err := x.compareList(c.list, c.want); (err == nil) != c.right {
			t.Errorf("%q for %v: %v", c.list, c.want, err)
		}
	}
}
