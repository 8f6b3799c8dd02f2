package backup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"iter"
	"strings"

	"filippo.io/age"

	"dfs/cmd/internal/pieces"
	"dfs/fs"
)

// The payload of an age file is cut into chunks, each with a tag (c2sp.org/age).
const (
	chunkBytes = 64 << 10
	tagBytes   = 16
)

// encrypted stores each object as an age file for the repository's master key. The plain text begins
// with a line that has the object's name, so that no object can stand in for another.
//
// The public half of the master key is as secret as the private half. So only a holder of the key can
// make a file that decrypts.
type encrypted struct {
	objects
	master      *age.X25519Identity
	opener      storedKey // the key that has opened the master key
	nameKey     []byte
	pieceKey    pieces.Key // the nodes learn it
	headerBytes int64      // before the first chunk
}

func newEncrypted(o objects, master *age.X25519Identity, opener storedKey) (*encrypted, error) {
	nameKey, err := hkdf.Key(sha256.New, []byte(master.String()), nil, "dfs backup: names of blobs", sha256.Size)
	if err != nil {
		return nil, err
	}
	pieceKey, err := hkdf.Key(sha256.New, []byte(master.String()), nil, "dfs backup: pieces", sha256.Size)
	if err != nil {
		return nil, err
	}
	var header bytes.Buffer
	if _, err := age.Encrypt(&header, master.Recipient()); err != nil {
		return nil, err
	}
	return &encrypted{o, master, opener, nameKey, pieceKey, int64(header.Len())}, nil
}

// hideSum returns a keyed hash that replaces the checksum in a blob's name. With the checksum, the
// storage could recognize known contents.
func (e *encrypted) hideSum(info *fs.BlobInfo) uint32 {
	mac := hmac.New(sha256.New, e.nameKey)
	mac.Write([]byte(blobName(info))) // a hash never fails
	return binary.BigEndian.Uint32(mac.Sum(nil))
}

func (e *encrypted) put(ctx context.Context, name string, content io.Reader) error {
	sealed, err := age.EncryptReader(io.MultiReader(strings.NewReader(name+"\n"), content), e.master.Recipient())
	if err != nil {
		return err
	}
	if s, ok := content.(sized); ok {
		plain := int64(len(name)+1) + s.Size()
		sealed = sizedReader{sealed, e.headerBytes + plain + (plain+chunkBytes-1)/chunkBytes*tagBytes}
	}
	return e.objects.put(ctx, name, sealed)
}

type sizedReader struct {
	io.Reader
	size int64
}

func (r sizedReader) Size() int64 { return r.size }

// get returns ErrCorrupt, at once or from a read, if the object was changed.
func (e *encrypted) get(ctx context.Context, name string) (io.ReadCloser, error) {
	f, err := e.objects.get(ctx, name)
	if err != nil {
		return nil, err
	}
	d := &decryption{Closer: f, name: name, stored: watchedReader{Reader: f}}
	line := make([]byte, len(name)+1)
	if d.plain, err = age.Decrypt(&d.stored, e.master); err == nil {
		_, err = io.ReadFull(d.plain, line)
	}
	if err != nil || string(line) != name+"\n" {
		_ = f.Close() // it was only read
		return nil, d.failure()
	}
	return d, nil
}

// list returns the sizes of the plain contents.
func (e *encrypted) list(ctx context.Context, dir string) iter.Seq2[object, error] {
	return func(yield func(object, error) bool) {
		for o, err := range e.objects.list(ctx, dir) {
			payload := o.size - e.headerBytes
			chunks := (payload + chunkBytes + tagBytes - 1) / (chunkBytes + tagBytes)
			if o.size = payload - chunks*tagBytes - int64(len(o.name)+1); !yield(o, err) {
				return
			}
		}
	}
}

// decryption reads an encrypted object.
type decryption struct {
	io.Closer
	name   string
	stored watchedReader
	plain  io.Reader
}

func (d *decryption) Read(p []byte) (int, error) {
	n, err := d.plain.Read(p)
	if err != nil && err != io.EOF { // only EOF itself is the end
		err = d.failure()
	}
	return n, err
}

// failure tells a failure of the storage from damage.
func (d *decryption) failure() error {
	return cmp.Or(d.stored.failure, fmt.Errorf("%s was changed after it was encrypted: %w", d.name, fs.ErrCorrupt))
}
