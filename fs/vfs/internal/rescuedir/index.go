package rescuedir

import (
	"bytes"
	"encoding/gob"
	"errors"
	"os"
	"path"
	"path/filepath"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/internal/baseline"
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
	// Dirs has the directories of Files, by their paths. Older versions wrote none.
	Dirs map[string]baseline.Directory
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

	Ino fs.Ino
	// OwnCtimes are the ctimes that the mount's transactions in flight give to the inode. With one
	// of these, the last change is the mount's own, although the Version is not that of Base.
	OwnCtimes      []fs.Time
	HasPermissions bool // UID and ACL are known
	UID            uint32
	ACL            []byte // the value of fs.XattrACLAccess; empty: none
}

// ReadIndex reads the Index in the directory of a user.
func ReadIndex(dir string) (index Index, err error) {
	data, err := os.ReadFile(filepath.Join(dir, indexName))
	if err == nil {
		err = gob.NewDecoder(bytes.NewReader(data)).Decode(&index)
	}
	return index, err
}

// directories returns Index.Dirs.
func (u *userDir) directories() map[string]baseline.Directory {
	dirOf := func(file string) string { return path.Dir(localName(file)) }
	partial := map[string]bool{}
	for _, n := range u.job.Names {
		partial[dirOf(n.Path)] = true
	}
	for i := range u.job.Files {
		if f := &u.job.Files[i]; f.Attr.UID != u.uid { // each user's files are applied separately
			partial[dirOf(f.Path)] = true
		}
	}
	dirs := map[string]baseline.Directory{}
	for _, e := range u.entries {
		name := dirOf(e.Path)
		d, found := dirs[name]
		if !found {
			d = e.Dir
		}
		d.Since = min(d.Since, e.Dir.Since)
		d.IsPartial = d.IsPartial || e.Dir.IsPartial || partial[name] || e.tree == "" || e.HasGaps
		dirs[name] = d
	}
	return dirs
}

func (u *userDir) writeIndex() error {
	index := Index{Mount: u.job.Mount, Root: u.job.Root, Time: u.job.Time, Others: len(u.names), Dirs: u.directories()}
	for _, e := range u.entries {
		if e.tree == "" || e.HasGaps {
			index.Others++
			continue
		}
		s := Saved{Path: localName(e.Path), Copy: path.Join(e.tree, e.name), Size: e.Attr.Size, Mode: e.Attr.Mode,
			GID: e.Attr.GID, UID: e.Attr.UID, ACL: e.ACL, HasPermissions: e.KnowsACL, Ino: e.Attr.Ino, OwnCtimes: e.OwnCtimes,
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

// writeRootIndex writes an Index that no user can change, with the paths and owners of their files, and
// the directories. With it, root can create lost directories for them.
func (j *Job) writeRootIndex(root *os.Root, users []*userDir) error {
	index := Index{Mount: j.Mount, Root: j.Root, Time: j.Time, Dirs: map[string]baseline.Directory{}}
	for _, u := range users {
		for _, e := range u.entries {
			if name := localName(e.Path); u.uid != 0 && e.tree != "" && !e.HasGaps {
				index.Files, index.Dirs[path.Dir(name)] = append(index.Files, Saved{Path: name, UID: u.uid}), e.Dir
			}
		}
	}
	if os.Geteuid() != 0 || len(index.Files) == 0 {
		return nil
	}
	file, err := root.OpenFile(indexName, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(gob.NewEncoder(file).Encode(index), file.Sync(), file.Close())
}
