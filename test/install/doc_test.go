// Package install tests each way to install dfs: the Debian package, the container image, "make
// install" from a clone, and the manifests for Kubernetes. "make test-install" runs it, apart from
// the tests of the tier soak.
package install

import (
	"os"
	"strings"
	"testing"

	"dfs/test/harness"
	"dfs/test/tier"
)

func TestMain(m *testing.M) {
	tier.Install.Package()
	os.Exit(harness.Main(m))
}

const repository = "../.."

// threeNodes is a script that runs three nodes and a mount with the programs in PATH, in the working
// directory. It needs a network namespace of its own, and the expected version in VERSION.
const threeNodes = `
for p in dfs dfsnode dfsmount; do $p --version | grep -q " $VERSION\$"; done
for i in 1 2 3; do
	dfsnode --name n$i --dir n$i --listen 127.0.0.$i:7400 --metrics off \
		--bootstrap-expect 3 --join 127.0.0.1,127.0.0.2,127.0.0.3 >n$i.log 2>&1 &
	nodes="${nodes:-} $!"
done
mkdir three
dfsmount --connect-timeout 1m --log-file "$PWD/mount.log" 127.0.0.1,127.0.0.2,127.0.0.3 three
seq 1000000 >three/f; sync three/f; seq 1000000 | cmp - three/f
i=0; until test "$(dfs node ls | grep -c " alive .* $VERSION\$")" = 3; do i=$((i + 1)); test $i -lt 100; sleep 0.2; done
umount three
kill $nodes; wait
`

func needRoot(t *testing.T) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root for namespaces and mounts")
	}
	harness.NeedFUSE(t)
	harness.NeedProgram(t, "chroot", "unshare", "ip")
}

// version returns the version in the source.
func version(t *testing.T) string {
	t.Helper()
	return strings.TrimSpace(harness.Run(t, repository+"/.packaging/version"))
}

func write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}
