package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"math"
	"os"
	"path"
	"syscall"
	"time"

	"dfs/blob"
	"dfs/fs"
	"dfs/fs/retry"
)

const (
	// DefaultCheckPercent is the share of the stored blobs that each backup reads and checks, up to
	// checkBytesMax. The same holds for the pieces of the metadata.
	DefaultCheckPercent = 5
	// checkBytesMax takes ten minutes at 1 Gbit/s. It does not bound a share that the user has given.
	checkBytesMax = 64 << 30
	// checkBytesMin is about how much a backup checks at least. So small repositories are checked
	// as a whole each time.
	checkBytesMin = 256 << 20
	// damageReads is how often an object must seem missing or damaged before that is believed.
	damageReads = 4
	// ringSize is the number of positions on the ring; see checks.Next.
	ringSize = 1 << 32
)

// checks is the content of checksFile: which stored blobs the next backup must check.
type checks struct {
	// Next is where the next share begins. Each blob has a fixed position on a ring, by a hash of
	// its name. So all blobs get their turn, however many are added meanwhile.
	Next      uint32
	NextPiece uint32 // the same for the pieces of the metadata, whose ids are their positions
	// Done lets a backup continue an interrupted check: it skips the blobs whose names sort before
	// Done. DonePercent is the --check of the interrupted backup; another value starts afresh.
	Done        string `json:",omitempty"`
	DonePercent int    `json:",omitempty"`
	// Damaged has the names of blobs and pieces that were found damaged, and are not replaced yet.
	Damaged map[string]bool
	// All says that Damaged is incomplete, so all blobs must be checked.
	All bool
	// AllPieces says the same of the pieces alone.
	AllPieces bool `json:",omitempty"`
}

// readChecks returns what earlier calls have recorded. If that is damaged itself, any blob may be.
func (r *Repository) readChecks(ctx context.Context) (*checks, error) {
	data, err := r.read(ctx, checksFile)
	if err != nil && !isUnreadable(err) {
		return nil, err
	}
	c := &checks{}
	if !errors.Is(err, os.ErrNotExist) {
		text, _, _ := bytes.Cut(data, []byte("\n"))
		if !bytes.Equal(data, withSum(text)) || json.Unmarshal(text, c) != nil {
			c = &checks{All: true}
		}
	}
	if c.Damaged == nil {
		c.Damaged = map[string]bool{}
	}
	return c, nil
}

func (r *Repository) writeChecks(ctx context.Context, c checks) error {
	blobs := maps.Clone(c.Damaged)
	maps.DeleteFunc(blobs, func(name string, _ bool) bool { return path.Dir(name) == piecesDir })
	if len(c.Damaged)-len(blobs) > failuresMax {
		c.Damaged, c.AllPieces = blobs, true
	}
	if len(blobs) > failuresMax {
		c.Damaged, c.All, c.Done = nil, true, ""
	}
	text, err := json.Marshal(c)
	if err != nil {
		return err
	}
	return r.put(ctx, checksFile, bytes.NewReader(withSum(text)))
}

// withSum returns two lines: a text, and its checksum.
func withSum(text []byte) []byte {
	return fmt.Appendf(nil, "%s\n%08x\n", text, crc32.ChecksumIEEE(text))
}

// shareSize returns how many positions of the ring a backup of so many bytes checks.
func (c *checks) shareSize(percent int, bytes uint64) uint64 {
	if c.All {
		return ringSize
	}
	return usualShare(percent, bytes)
}

// usualShare is shareSize without known damage. percent is CreateConfig.CheckPercent.
func usualShare(percent int, bytes uint64) uint64 {
	if percent < 0 {
		return 0
	}
	share, all := float64(percent)/100, float64(max(bytes, 1))
	if percent == 0 {
		share = min(DefaultCheckPercent/100.0, checkBytesMax/all)
	}
	return min(uint64(min(max(share, checkBytesMin/all), 1)*ringSize)+1, ringSize)
}

// backupsPerPass returns how many backups it takes to check so many bytes once; 0: they check nothing.
func backupsPerPass(percent int, bytes uint64) uint32 {
	share := usualShare(percent, bytes)
	if share == 0 {
		return 0
	}
	return uint32(min((ringSize+share-1)/share, math.MaxUint32))
}

// isDue reports whether a blob must be checked, if the share has a size.
func (c *checks) isDue(name string, size uint64) bool {
	return c.Damaged[name] || name >= c.Done && uint64(crc32.ChecksumIEEE([]byte(name))-c.Next) < size
}

// readBlob reads a stored blob, and verifies it.
func (r *Repository) readBlob(ctx context.Context, info *fs.BlobInfo) ([]byte, error) {
	name, data := r.blobName(info), bytes.NewBuffer(make([]byte, 0, info.Length+bytes.MinRead))
	err := confirmDamage(ctx, func() error {
		data.Reset()
		err := r.readInto(ctx, name, data)
		if err == nil && (data.Len() != int(info.Length) || blob.SumsOf(data.Bytes()).Root() != info.Sum) {
			err = fmt.Errorf("%s does not match its checksum: %w", name, fs.ErrCorrupt)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return data.Bytes(), nil
}

// confirmDamage repeats a read that has found damage: a server or a proxy may have given a wrong answer.
func confirmDamage(ctx context.Context, read func() error) error {
	delay := retry.Backoff{Min: 10 * time.Millisecond, Max: time.Second}
	for attempt := 1; ; attempt++ {
		if err := read(); !isDamage(err) || attempt == damageReads {
			return err
		}
		if err := delay.Sleep(ctx); err != nil {
			return err
		}
	}
}

// isDamage reports whether the error of a read proves that an object is missing or damaged.
// Filesystems with checksums return EIO or EBADMSG for that.
func isDamage(err error) bool {
	return errors.Is(err, os.ErrNotExist) || errors.Is(err, fs.ErrCorrupt) || errors.Is(err, syscall.EIO) ||
		errors.Is(err, syscall.EBADMSG)
}
