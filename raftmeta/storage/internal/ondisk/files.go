package ondisk

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"dfs/fs/durable"
)

// NumberedFiles returns the files in dir whose names end with suffix, the oldest first.
func NumberedFiles(dir, suffix string) ([]string, error) {
	entries, err := os.ReadDir(dir) // sorted; the names begin with numbers of equal length
	if err != nil {
		return nil, err
	}
	var paths []string
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), suffix) {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths, nil
}

// SyncNewest syncs the n newest files of NumberedFiles.
func SyncNewest(dir, suffix string, n int) error {
	files, err := NumberedFiles(dir, suffix)
	for _, file := range files[max(len(files)-n, 0):] {
		err = errors.Join(err, durable.SyncFile(file))
	}
	return err
}
