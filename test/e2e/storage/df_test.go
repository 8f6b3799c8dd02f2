package storage

import (
	"testing"
	"time"

	"dfs/test/harness"
)

const dfPrelude = `
import os, threading, time
MiB = 1 << 20
data = os.urandom(MiB)
def free():
    s = os.statvfs(".")
    return s.f_bavail * s.f_frsize
def write(name, size, sync=True):
    with open(name, "wb", buffering=0) as f:
        while size > 0:
            size -= f.write(data[:min(MiB, size)])
        if sync:
            os.fsync(f.fileno())
def steady():  # the nodes report their space every second
    os.system("sync -f .")
    last = -MiB
    while abs(free() - last) >= MiB:
        last = free()
        time.sleep(3)
    return last
`

// onSmallCluster runs a Python program in a mount of a node with 400 MiB.
func onSmallCluster(t *testing.T, program string) {
	harness.Parallel(t)
	harness.NeedProgram(t, "python3")
	m := harness.StartCluster(t, 1, "--max-bytes", "400MiB").Mount()
	awaitTrash(t, m)
	t.Log(m.Sh(5*time.Minute, "python3 -u - <<'EOF'"+dfPrelude+program+"\nEOF"))
}

func TestDf_IsTrueWhenDeletedFilesShareBlobsWithOthers(t *testing.T) {
	onSmallCluster(t, `
os.mkdir("d")
for n in range(1100):
    write(f"d/{n}", MiB // 8, sync=False)
write("large", 180 * MiB)
goal, deleted = steady() + 40 * MiB, 0
while free() < goal:
    os.unlink(f"d/{3 * deleted}")
    deleted += 1
assert deleted <= 44 * 8, f"it deleted {deleted / 8} MiB to free 40"
shown, began = free(), time.time()
write("new", shown)
print(deleted / 8, "MiB deleted;", shown // MiB, "MiB written in", round(time.time() - began), "s")
end = time.time() + 15  # until then, the leader may expect the report of a deletion
while free() > 4 * MiB:
    assert time.time() < end, f"df still shows {free() // MiB} MiB"
    time.sleep(0.5)`)
}

func TestSmallWrites_GoOnWhileAnotherProgramChurnsAFullDisk(t *testing.T) {
	onSmallCluster(t, `
write("large", steady() - 80 * MiB)
rounds = []
def churn():
    for _ in range(6):
        write("churn", 60 * MiB)
        os.unlink("churn")
        rounds.append(round(time.time() - start))
start, slowest, churner = time.time(), 0, threading.Thread(target=churn)
churner.start()
while churner.is_alive():
    began = time.time()
    write("small", 64 << 10)
    slowest = max(slowest, time.time() - began)
    churner.join(0.2)
print("the slowest small write took", round(slowest, 2), "s; the rounds ended after", rounds)
assert len(rounds) == 6 and slowest < 3`)
}
