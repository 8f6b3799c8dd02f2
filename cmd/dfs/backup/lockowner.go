package backup

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path"
	"time"

	"golang.org/x/sys/unix"
)

// lockOwner identifies the process that has a lock. It is a part of the lock's name, so that a later
// process on the same machine need not wait for a dead one. The first three fields are hashes, or 0
// if they are unknown.
type lockOwner struct {
	machine, boot, pidNamespace uint64
	pid                         int
}

const lockOwnerFormat = "%x-%x-%x-%d-"

func thisProcess() lockOwner {
	// Each of these is empty after an error.
	id, _ := os.ReadFile("/etc/machine-id")
	boot, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	namespace, _ := os.Readlink("/proc/self/ns/pid")
	host, _ := os.Hostname()
	hash := func(text, also string) uint64 {
		if text == "" {
			return 0
		}
		sum := sha256.Sum256([]byte("dfs lock " + text + also))
		return binary.BigEndian.Uint64(sum[:])
	}
	return lockOwner{hash(string(id), host), hash(string(boot), ""), hash(namespace, ""), os.Getpid()}
}

func (o lockOwner) String() string {
	return fmt.Sprintf(lockOwnerFormat, o.machine, o.boot, o.pidNamespace, o.pid)
}

// outlives reports whether the owner of a lock has certainly ended. age is the time since its last renewal.
func (o lockOwner) outlives(lock string, age, uptime time.Duration) bool {
	var other lockOwner
	_, err := fmt.Sscanf(path.Base(lock), lockOwnerFormat, &other.machine, &other.boot, &other.pidNamespace, &other.pid)
	switch {
	case err != nil || o.boot == 0 || other.boot == 0:
		return false
	case other.boot == o.boot:
		return o.pidNamespace != 0 && other.pidNamespace == o.pidNamespace && errors.Is(unix.Kill(other.pid, 0), unix.ESRCH)
	}
	// A clone of this machine may have the same id and name. But it goes on renewing its lock.
	return o.machine != 0 && other.machine == o.machine && age > max(uptime, lockRenewEvery+lockRenewMax)
}

func uptime() time.Duration {
	var t unix.Timespec
	if unix.ClockGettime(unix.CLOCK_BOOTTIME, &t) != nil {
		return lockDeadAfter
	}
	return time.Duration(t.Nano())
}
