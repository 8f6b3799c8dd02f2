package command

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"

	"dfs/fs"
	"dfs/fs/wire"
)

// Delta is a frame of a stream of operations that turn a copy of one tree into a copy of another.
// Inode numbers and blobs are those of the source, except that fs.RootIno is the top of the tree.
//
// A frame is stored as its length and its CRC-32, four bytes each and big-endian, then deltaVersion and
// the fields. Clusters of different versions exchange frames, and a mirror stores them.
type Delta struct {
	Found []Found       // the inodes of the old tree that Ops are the first to use, parents first
	Blobs []fs.BlobInfo // those that Ops refer to
	Ops   []fs.Op       // without times of their own; a Write has one extent
	// Empty is set in the last frame if the new tree has nothing but unfinished restores.
	Empty bool
}

// Found says where the old tree has an inode, before the first operation.
type Found struct {
	Ino fs.Ino
	At  fs.Name
}

// DeltaParking stands for an empty directory outside of the tree, in which a moved file waits for its
// new name. No inode has this number.
const DeltaParking fs.Ino = 1 << 60

const (
	deltaVersion  = 1
	deltaHeader   = 8
	deltaBytesMax = 64 << 20
)

func (d *Delta) wire(c *wire.Coder) {
	wire.Slice(c, &d.Found, func(c *wire.Coder, f *Found) {
		wire.Uint(c, &f.Ino)
		wireName(c, &f.At.Dir, &f.At.Name)
	})
	wire.Slice(c, &d.Blobs, WireBlobInfo)
	wire.Slice(c, &d.Ops, WireOp)
	c.Bool(&d.Empty)
}

// WriteDelta writes one frame.
func WriteDelta(to io.Writer, d *Delta) error {
	c := wire.Encoder(append(make([]byte, deltaHeader), deltaVersion))
	d.wire(c)
	frame := c.Bytes()
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-deltaHeader))
	binary.BigEndian.PutUint32(frame[4:], crc32.ChecksumIEEE(frame[deltaHeader:]))
	_, err := to.Write(frame)
	return err
}

// ReadDeltas calls fn for each frame of a stream.
func ReadDeltas(from io.Reader, fn func(*Delta) error) error {
	for {
		var header [deltaHeader]byte
		if _, err := io.ReadFull(from, header[:]); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		body := make([]byte, min(binary.BigEndian.Uint32(header[:]), deltaBytesMax))
		if _, err := io.ReadFull(from, body); err != nil || len(body) == 0 ||
			crc32.ChecksumIEEE(body) != binary.BigEndian.Uint32(header[4:]) {
			return fmt.Errorf("read a list of changes: %w", cmp.Or[error](err, fs.ErrCorrupt))
		}
		if body[0] != deltaVersion {
			return fmt.Errorf("a list of changes has the format %d; upgrade this program: %w", body[0], fs.ErrNotSupported)
		}
		c, d := wire.Decoder(body[1:]), &Delta{}
		if d.wire(c); c.End() != nil {
			return fmt.Errorf("decode a list of changes: %w", c.End())
		}
		if err := fn(d); err != nil {
			return err
		}
	}
}
