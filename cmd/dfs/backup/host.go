package backup

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"golang.org/x/sys/unix"
)

// hostFile has the inode number of a place's directory, and the machine that has first used it.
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
			if host, err := place.rememberHost(ctx); err == nil {
				return host, nil
			}
		}
		return os.Hostname()
	}
	return "", nil
}

func (d dir) rememberHost(ctx context.Context) (string, error) {
	var stat unix.Stat_t
	if err := unix.Stat(string(d), &stat); err != nil {
		return "", fmt.Errorf("examine %s: %w", d, err)
	}
	inode := fmt.Sprint(stat.Ino, " ")
	stored, err := os.ReadFile(d.in(hostFile))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", err
	}
	if host, isOwn := strings.CutPrefix(strings.TrimSpace(string(stored)), inode); isOwn {
		return host, nil
	}
	host, err := os.Hostname()
	if err != nil {
		return "", err
	}
	return host, d.put(ctx, hostFile, strings.NewReader(inode+host+"\n"))
}
