package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"

	"github.com/aws/aws-sdk-go-v2/aws"
	"golang.org/x/sys/unix"

	"dfs/fs/durable"
)

// hostFile has its own origin, and the machine that has first used the place. The inode number of
// the directory would not show a copy, because the tops of all ext4 filesystems have the same one.
const hostFile = "host"

// Host returns what tells a place from those with the same path elsewhere: the server of a bucket,
// "" for AWS, or the machine of a directory.
//
// A directory that has begun remembers its machine, so it stays one place for containers with
// changing names, and for machines that share it. A copy of the directory is a new place.
func (r *Repository) Host(ctx context.Context) (string, error) {
	switch place := r.plain().objects.(type) {
	case *bucket:
		server, err := url.Parse(aws.ToString(place.client.Options().BaseEndpoint))
		if err != nil {
			return "", err
		}
		return server.Host, nil
	case dir:
		// A directory that cannot be used needs a name all the more, so that its failures become a finding.
		if exists, _ := r.Exists(ctx); exists {
			if host, err := place.rememberHost(); err == nil {
				return host, nil
			}
		}
		return os.Hostname()
	}
	return "", nil
}

func (d dir) rememberHost() (string, error) {
	host, err := d.storedHost()
	if host != "" || err != nil && !errors.Is(err, os.ErrNotExist) {
		return host, err
	}
	if host, err = os.Hostname(); err != nil {
		return "", err
	}
	err = d.write(hostFile, func(f *os.File) error {
		own, err := originOf(f)
		if err == nil {
			_, err = fmt.Fprintln(f, own.inode, own.birthNanos, host)
		}
		return err
	})
	if err != nil {
		return "", err
	}
	return host, durable.SyncDir(string(d))
}

// storedHost returns the machine in hostFile, or "" if that file is damaged or a copy.
func (d dir) storedHost() (host string, _ error) {
	f, err := os.Open(d.in(hostFile))
	if err != nil {
		return "", err
	}
	defer f.Close() // nothing was written
	text, err := io.ReadAll(f)
	if err != nil {
		return "", err
	}
	is, err := originOf(f)
	if err != nil {
		return "", err
	}
	var was origin
	if fields, _ := fmt.Sscan(string(text), &was.inode, &was.birthNanos, &host); fields < 3 || !is.matches(was) {
		return "", nil
	}
	return host, nil
}

// origin tells a file from its copies.
type origin struct {
	inode      uint64
	birthNanos int64 // since 1970; 0: the filesystem does not tell
}

func originOf(f *os.File) (origin, error) {
	var stat unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &stat); err != nil {
		return origin{}, fmt.Errorf("examine %s: %w", f.Name(), err)
	}
	o := origin{inode: stat.Ino}
	var x unix.Statx_t
	if unix.Statx(int(f.Fd()), "", unix.AT_EMPTY_PATH, unix.STATX_BTIME, &x) == nil && x.Mask&unix.STATX_BTIME != 0 {
		o.birthNanos = x.Btime.Sec*1e9 + int64(x.Btime.Nsec)
	}
	return o, nil
}

// matches ignores an unknown birth time: of two machines that share a directory, only one may see it.
func (o origin) matches(other origin) bool {
	return o.inode == other.inode && (o.birthNanos == other.birthNanos || o.birthNanos == 0 || other.birthNanos == 0)
}
