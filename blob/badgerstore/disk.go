package badgerstore

import (
	"cmp"
	"errors"
	"fmt"
	iofs "io/fs"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// statfs returns the size of the disk that contains dir, and how much of it an unprivileged user
// can still use.
func statfs(dir string) (total, free uint64, err error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, 0, fmt.Errorf("statfs %s: %w", dir, err)
	}
	block := uint64(st.Bsize)
	return st.Blocks * block, st.Bavail * block, nil
}

// filesWithin returns how many files the store may have within a limit of the whole process.
func filesWithin(limit uint64) uint64 { return limit - limit/8 }

// checkFileLimits returns how many files the store may have. Badger keeps each of them open and
// mapped, and cannot open a store that has more. It logs a warning for each limit that is too low
// for a full disk.
func checkFileLimits(cfg Config, diskBytes uint64) uint64 {
	files := uint64(math.MaxUint32)
	need := min(diskBytes, cmp.Or(cfg.MaxBytes, diskBytes)) / uint64(cfg.ValueLogFileBytes)
	apply := func(setting string, limit uint64) {
		if files = min(files, filesWithin(limit)); filesWithin(limit) < need {
			cfg.Logger.Warn("a limit of this process is too low for the disk, which will count as full too early; raise the limit and restart the node",
				"setting", setting, "limit", limit, "needed", 2*need, "dir", cfg.Dir)
		}
	}
	var open unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &open); err == nil {
		apply("ulimit -n, LimitNOFILE", open.Cur)
	}
	text, _ := os.ReadFile("/proc/sys/vm/max_map_count") // without it, the default applies
	maps, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
	if err != nil {
		maps = mapCountDefault
	}
	apply("sysctl vm.max_map_count", maps)
	return files
}

// mapCountDefault is Linux's default of vm.max_map_count.
const mapCountDefault = 65530

// diskUsage is the disk space that the files of a directory take. It counts allocated blocks, not
// file lengths, because Badger's active files are sparse.
type diskUsage struct {
	files uint64 // their number
	all   uint64
	vlog  uint64 // value-log files only
}

// measureDir returns the disk usage of dir. Files may appear and disappear meanwhile. Badger's
// directory has no subdirectories.
func measureDir(dir string) (diskUsage, error) {
	list, err := os.ReadDir(dir)
	if err != nil {
		return diskUsage{}, fmt.Errorf("measure the disk usage of %s: %w", dir, err)
	}
	u := diskUsage{files: uint64(len(list))}
	for _, e := range list {
		n, err := allocatedBytes(filepath.Join(dir, e.Name()))
		if err != nil {
			return diskUsage{}, err
		}
		u.all += n
		if strings.HasSuffix(e.Name(), ".vlog") {
			u.vlog += n
		}
	}
	return u, nil
}

// allocatedBytes returns the disk space that a file takes; 0 if the file does not exist.
func allocatedBytes(path string) (uint64, error) {
	info, err := os.Lstat(path)
	if errors.Is(err, iofs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("measure the disk usage: %w", err)
	}
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return uint64(st.Blocks) * 512, nil
	}
	return uint64(info.Size()), nil
}
