package rescuedir

import (
	"bytes"
	"encoding/gob"
	"os"
	"path"
	"path/filepath"
	"time"

	"dfs/fs"
)

// indexName is the file with the Index in the directory of a user. It is gob, because paths may
// have any bytes.
const indexName = ".index"

// Index lists the saved files of one user. It is a format: fields may be added, but not changed.
type Index struct {
	Mount  string   // the mount point
	Root   Identity // of its root directory, without a Version
	Time   time.Time
	Files  []Saved
	Others int // lost names, and files that are not saved or have gaps; only the notes have them
}

// Identity is one version of an inode.
type Identity struct {
	Cluster string
	Ino     fs.Ino
	Version uint64
}

// Saved is a file in an Index.
type Saved struct {
	Path      string   // from the root of the mount
	Copy      string   // from the directory of the user
	Base      Identity // what the changes build on; zero for a new file
	Size      uint64
	Mode, GID uint32
	Mtime     fs.Time
	Complete  bool
	Ranges    []fs.Range // of the copy that are real
}

// ReadIndex reads the Index in the directory of a user.
func ReadIndex(dir string) (index Index, err error) {
	data, err := os.ReadFile(filepath.Join(dir, indexName))
	if err == nil {
		err = gob.NewDecoder(bytes.NewReader(data)).Decode(&index)
	}
	return index, err
}

func (u *userDir) writeIndex() error {
	index := Index{Mount: u.job.Mount, Root: u.job.Root, Time: u.job.Time, Others: len(u.names)}
	for _, e := range u.entries {
		if e.tree == "" || e.HasGaps {
			index.Others++
			continue
		}
		s := Saved{Path: localName(e.Path), Copy: path.Join(e.tree, e.name), Size: e.Attr.Size, Mode: e.Attr.Mode,
			GID:   e.Attr.GID,
			Mtime: e.Attr.Mtime, Complete: len(e.missing) == 0, Ranges: e.realRanges()}
		if !e.IsNew {
			s.Base = Identity{index.Root.Cluster, e.Attr.Ino, e.Attr.Version}
		}
		index.Files = append(index.Files, s)
	}
	var data bytes.Buffer
	if err := gob.NewEncoder(&data).Encode(index); err != nil {
		return err
	}
	return u.replace(indexName, data.Bytes())
}
