package backup

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"dfs/fs"
)

// sparesDir has copies of the small objects that all backups share: clusterFile and the keys.
// A spare's name has a checksum, because a key can be tried only with its own secret. It also has a
// random part, because some buckets refuse to replace an object.
const sparesDir = "spare"

var spareNames = regexp.MustCompile(`^` + sparesDir + `/([^.]+)\.[0-9a-f]{8}\.[a-z2-7]{8}$`)

func sparePrefix(name string, content []byte) string {
	return fmt.Sprintf("%s/%s.%08x.", sparesDir, name, crc32.ChecksumIEEE(content))
}

// originalOf returns the name of the object that a spare copies. Other names stay as they are.
func originalOf(name string) string { return spareNames.ReplaceAllString(name, "$1") }

func randomName() string { return strings.ToLower(rand.Text()[:8]) }

// sparesOf lists the spares of an object, the newest first, with those that are not finished.
func (r *Repository) sparesOf(ctx context.Context, name string) ([]object, error) {
	all, err := listByAge(ctx, r, sparesDir)
	slices.Reverse(all)
	return slices.DeleteFunc(all, func(o object) bool { return originalOf(strings.TrimSuffix(o.name, tempSuffix)) != name }), err
}

// readSpare returns the verified content of a spare.
func (r *Repository) readSpare(ctx context.Context, spare string) (content []byte, err error) {
	err = confirmDamage(ctx, func() error {
		content, err = r.read(ctx, spare)
		if err == nil && !strings.HasPrefix(spare, sparePrefix(originalOf(spare), content)) {
			return fmt.Errorf("%s does not match its checksum: %w", spare, fs.ErrCorrupt)
		}
		return err
	})
	return content, err
}

// readShared returns the content of an intact spare, or else that of the original. The original
// comes last, because it has no checksum, and a backup mends it before it deletes a spare.
func (r *Repository) readShared(ctx context.Context, name string) ([]byte, error) {
	spares, err := r.sparesOf(ctx, name)
	if err != nil {
		return nil, err
	}
	var archived error
	for _, o := range spares {
		content, err := r.readSpare(ctx, o.name)
		if !isUnreadable(err) {
			return content, err
		}
		if errors.Is(err, errArchived) {
			archived = err
		}
	}
	content, err := r.read(ctx, name)
	if isDamage(err) && archived != nil {
		return nil, archived
	}
	return content, err
}

// writeShared stores an object and a new spare, and deletes its other spares.
func (r *Repository) writeShared(ctx context.Context, name string, content []byte) error {
	return r.writeCopies(ctx, name, content, true)
}

func (r *Repository) writeCopies(ctx context.Context, name string, content []byte, withOriginal bool) error {
	old, err := r.sparesOf(ctx, name)
	if err != nil {
		return err
	}
	spare := sparePrefix(name, content) + randomName()
	if err := errors.Join(r.put(ctx, spare, bytes.NewReader(content)), r.sync()); err != nil {
		return err
	}
	if _, err := r.readSpare(ctx, spare); err != nil {
		return err
	}
	if withOriginal {
		if err := r.put(ctx, name, bytes.NewReader(content)); unlessRefused(err) != nil {
			return err
		}
	}
	slices.Reverse(old)
	return unlessRefused(removeAll(ctx, r, old))
}

// renewKeys writes all keys again. It takes them from the storage, and the caller has the lock. So
// a key that was removed does not come back. It returns the keys that may have been removed (see
// Key.OnlySpare), and renews only their spares.
func (r *Repository) renewKeys(ctx context.Context) (doubtful []string, err error) {
	e, plain := r.encryption(), r.plain()
	if e == nil {
		return nil, nil
	}
	keys, err := r.keysWithOwn(ctx)
	if err != nil {
		return nil, err
	}
	for _, k := range keys {
		inDoubt := k.OnlySpare && len(keys) > 1 // no version removes the last key
		if inDoubt {
			doubtful = append(doubtful, k.Name)
		}
		name, content := path.Join(keysDir, k.Name), e.opener.wrapped
		if !k.InUse {
			content, err = plain.readTwice(ctx, name)
			if isUnreadable(err) {
				continue // Verify reports it
			} else if err != nil {
				return nil, err
			}
		}
		if err := plain.writeCopies(ctx, name, content, !inDoubt); err != nil {
			return nil, err
		}
	}
	return doubtful, nil
}

// readTwice is readShared for content that replaces the original. One wrong reply must not spoil it.
func (r *Repository) readTwice(ctx context.Context, name string) ([]byte, error) {
	first, err := r.readShared(ctx, name)
	if err != nil {
		return nil, err
	}
	second, err := r.readShared(ctx, name)
	if err == nil && !bytes.Equal(first, second) {
		err = fmt.Errorf("two reads of %s differ: %w", name, fs.ErrCorrupt)
	}
	return second, err
}

// verifyShared returns the names of the shared objects and spares that are damaged.
func (r *Repository) verifyShared(ctx context.Context) ([]string, error) {
	keys, err := r.Keys(ctx)
	if err != nil {
		return nil, err
	}
	damaged, err := r.verifyCopies(ctx, clusterFile)
	more, failed := r.verifyRules(ctx)
	damaged, err = append(damaged, more...), errors.Join(err, failed)
	for _, k := range keys {
		more, failed := r.plain().verifyCopies(ctx, path.Join(keysDir, k.Name))
		damaged, err = append(damaged, more...), errors.Join(err, failed)
	}
	return damaged, err
}

// verifyCopies checks an object and its newest spare.
func (r *Repository) verifyCopies(ctx context.Context, name string) (damaged []string, err error) {
	spares, err := r.sparesOf(ctx, name)
	if err != nil {
		return nil, err
	}
	spare := ""
	if i := slices.IndexFunc(spares, func(o object) bool { return spareNames.MatchString(o.name) }); i >= 0 {
		spare = spares[i].name
		switch _, err := r.readSpare(ctx, spare); {
		case errors.Is(err, os.ErrNotExist): // a backup has just replaced it
		case isDamage(err):
			damaged = append(damaged, spare)
		case err != nil:
			return nil, err
		}
	}
	err = confirmDamage(ctx, func() error {
		content, err := r.read(ctx, name)
		if err == nil && spare != "" && !strings.HasPrefix(spare, sparePrefix(name, content)) {
			return fs.ErrCorrupt
		}
		return err
	})
	if isDamage(err) {
		return append(damaged, name), nil
	}
	return damaged, err
}
