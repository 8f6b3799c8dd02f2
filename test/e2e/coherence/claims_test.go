package coherence

import (
	"testing"

	"dfs/test/harness"
)

// In each round, two mounts make the same rename at the same moment.
const claimScript = `python3 - "$PWD" "$b" <<'END'
import ctypes, errno, multiprocessing, os, sys
rounds, gate, libc = 300, multiprocessing.Barrier(2), ctypes.CDLL(None, use_errno=True)
for n in range(rounds):
    open("job%d" % n, "w").close()
def claim(mount):
    os.chdir(mount)
    results = []
    for n in range(rounds):
        os.stat("job%d" % n)
        gate.wait(60)
        no_replace, cwd = n % 2, -100
        failed = libc.renameat2(cwd, b"job%d" % n, cwd, b"done%d" % n, no_replace)
        results.append(errno.errorcode[ctypes.get_errno()] if failed else "won")
    return results
with multiprocessing.get_context("fork").Pool(2) as pool:
    for n, both in enumerate(zip(*pool.map(claim, sys.argv[1:], 1))):
        assert sorted(both) == ["ENOENT", "won"], "round %d: %s" % (n, both)
END`

func TestClaimByRename_HasOneWinnerAndTheLoserFindsNoFile(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "python3")
	c := harness.StartCluster(t, 1)
	shellIn(c.Mount(), c.Mount(), claimScript)
}
