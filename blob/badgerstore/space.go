package badgerstore

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/fs/durable"
)

const measureEvery = time.Second

// space decides whether the disk has room for new blobs. It keeps the reserve free, because Badger
// writes through memory maps, which crashes the process on a full disk. Space that was admitted but
// not written yet counts as used.
type space struct {
	dir     string
	reserve uint64
	shared  SharedDisk
	max     uint64 // limit for the store's own files; 0: no limit
	// filesMax limits the number of the store's files, which have about fileBytes each; 0: no
	// limit.
	filesMax, fileBytes uint64

	mu        sync.Mutex
	inventory inventory
	inFlight  uint64 // admitted and not written yet
	readOnly  bool
	used      uint64 // size of the store's files when last measured
	files     uint64 // and their number
	written   uint64 // written since then
	at        time.Time
	vlog      uint64 // the part of used that is in value-log files
	// floor is what was free when the reclaimer began to borrow from the reserve, less the blobs since.
	floor     int64
	borrowing bool
}

// spaceState describes the disk space at one moment.
type spaceState struct {
	total    uint64
	free     uint64 // available for new blobs
	used     uint64 // by the store's files
	readOnly bool   // new blobs are refused
	vlog     uint64 // taken by value-log files, apart from what lies in the reserve
}

// admit reserves n bytes for a new blob, or returns ErrNoSpace or the error of checkDescriptors. The
// caller must call release.
func (s *space) admit(n int) error {
	if err := checkDescriptors(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	r, err := s.stateLocked()
	if err != nil {
		return err
	}
	if r.readOnly && r.free >= uint64(n) {
		return fmt.Errorf("the disk was full, and takes blobs again when more than the present %d bytes are free "+
			"besides the reserve of %d: %w", r.free, s.reserveNow(), fs.ErrNoSpace)
	}
	if r.free < uint64(n) {
		return fmt.Errorf("%d bytes needed, but only %d are free besides the reserve of %d: %w",
			n, r.free, s.reserveNow(), fs.ErrNoSpace)
	}
	s.inFlight += uint64(n)
	return nil
}

// release ends the reservation of admit. wrote states whether the bytes are on the disk now.
func (s *space) release(n int, wrote bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inFlight -= uint64(n)
	if wrote {
		s.written += uint64(n)
		s.floor -= int64(n)
	}
}

// borrow calls rewrite, which needs the space of up to one value-log file until it returns. That comes
// from the reserve. Otherwise a store would refuse blobs because it is freeing space. Calls must not
// overlap.
func (s *space) borrow(rewrite func() error) error {
	s.mu.Lock()
	_, free, err := s.measureLocked()
	s.floor, s.borrowing = free, err == nil
	s.mu.Unlock()
	if err != nil {
		return err
	}
	if err = rewrite(); err == nil {
		// Otherwise the space would count neither as free nor as being freed, and more of the trash would go.
		durable.AwaitFreed(s.dir)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.borrowing, s.at = false, time.Time{}
	return err
}

// measureLocked returns the store's size and its free space, which is negative within the reserve.
func (s *space) measureLocked() (total uint64, free int64, _ error) {
	total, onDisk, err := durable.DiskSpace(s.dir)
	if err == nil {
		err = s.remeasure(time.Now())
	}
	free = int64(onDisk) - int64(s.reserveNow())
	if s.max > 0 && s.max < total {
		total, free = s.max, min(free, int64(s.max)-int64(s.used+s.written))
	}
	if s.filesMax > 0 { // with the total of the disk, even an empty store could look nearly full
		total = min(total, s.filesMax*s.fileBytes)
		free = min(free, int64(subtract(s.filesMax, s.files)*s.fileBytes)-int64(s.written))
	}
	return total, free, err
}

// reserveNow returns how many bytes must stay free.
func (s *space) reserveNow() uint64 { return max(s.reserve, s.shared.Reserve()) }

func (s *space) state() (spaceState, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stateLocked()
}

// stateLocked is called with mu held. The store becomes read-only when only a few blobs fit, and
// accepts blobs again when there is space for many. Without this gap an almost full node would
// accept and refuse blobs in turns.
func (s *space) stateLocked() (spaceState, error) {
	total, free, err := s.measureLocked()
	if err != nil {
		return spaceState{}, err
	}
	if s.borrowing {
		free = min(s.floor, free+int64(s.fileBytes)+fs.BlobMax)
	}
	r := spaceState{total: total, free: subtract(uint64(max(free, 0)), s.inFlight), used: s.used + s.written,
		vlog: subtract(s.vlog+s.written, uint64(max(-free, 0)))}
	// On a small store, deleted data gives way only until an eighth is free. That must end the state.
	stop := min(2*fs.BlobMax, r.total/8/3)
	if s.readOnly {
		s.readOnly = r.free < 3*stop
	} else {
		s.readOnly = r.free+s.inFlight < stop
	}
	r.readOnly = s.readOnly
	return r, nil
}

// remeasure measures the store's files if the last measurement is older than measureEvery. It is
// called with mu held.
func (s *space) remeasure(now time.Time) error {
	if now.Sub(s.at) < measureEvery || s.borrowing { // a rewrite would count twice
		return nil
	}
	u, err := s.inventory.measure(s.dir)
	if err != nil {
		return err
	}
	s.used, s.vlog, s.files, s.written, s.at = u.all, u.vlog, u.files, 0, now
	return nil
}

// usage measures the store's files now.
func (s *space) usage() (diskUsage, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.inventory.measure(s.dir)
}

// expire makes the next call measure the files, because much has changed.
func (s *space) expire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.at = time.Time{}
}

// subtract returns a-b, or 0 if b is larger.
func subtract(a, b uint64) uint64 { return a - min(a, b) }

// filesWithin returns how many files the store may have within a limit of the whole process.
func filesWithin(limit uint64) uint64 { return limit - limit/8 }

// checkDescriptors returns ErrUnavailable if only the last 32nd of the process's descriptors is free.
// Badger needs those for flushes and compactions, and ends the process if it gets none. Linux assigns
// the lowest free number, so one new descriptor tells.
func checkDescriptors() error {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		return fmt.Errorf("get the limit of open files: %w", err)
	}
	fd, err := unix.Open("/", unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("look for a free descriptor: %v: %w", err, fs.ErrUnavailable)
	}
	_ = unix.Close(fd) // nothing was written
	if uint64(fd) >= limit.Cur-limit.Cur/32 {
		return fmt.Errorf("the process is near its limit of %d open files; raise it (ulimit -n, LimitNOFILE): %w",
			limit.Cur, fs.ErrUnavailable)
	}
	return nil
}

// checkFileLimits returns how many files the store may have. Badger keeps each of them open and
// mapped, and cannot open a store that has more. It logs a warning for each limit that is too low
// for a full disk.
func checkFileLimits(cfg Config, diskBytes uint64) uint64 {
	files := uint64(math.MaxUint32)
	need := min(diskBytes, cmp.Or(cfg.MaxBytes, diskBytes)) / uint64(cfg.ValueLogFileBytes)
	apply := func(setting string, limit uint64) {
		if files = min(files, filesWithin(limit)); filesWithin(limit) < need {
			cfg.Logger.Warn("a limit of this process is too low for the disk, which will count as full too early; "+
				"raise the limit and restart the node",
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
