package record

import "dfs/fs"

// TrashTimes has the settings that count for the files that are deleted from one directory, the
// nearest first. Only the last one is not personal.
type TrashTimes []fs.TrashSetting

// ReadTrashTimes reads the settings of a directory and of those above it. inode returns nil for an
// inode that does not exist.
func ReadTrashTimes(r Reader, level uint64, dir fs.Ino, inode func(fs.Ino) (*Inode, error)) (t TrashTimes, _ error) {
	for n := 0; dir != 0 && n < fs.TrashDepthMax; n++ {
		d, err := inode(dir)
		if err != nil {
			return nil, err
		}
		if d == nil {
			break
		}
		var x Xattr
		if d.XattrBytes > 0 {
			if _, err := Get(r, XattrKey(dir, fs.XattrTrash), &x); err != nil {
				return nil, err
			}
			switch s, ok := fs.ParseTrashSetting(x.Value); {
			case ok && !s.Personal:
				return append(t, s), nil
			case ok && level >= LevelTrashOwners:
				t = append(t, s)
			}
		}
		dir = d.Above()
	}
	return append(t, fs.TrashSetting{Keep: fs.TrashTimeDefault}), nil
}

// For returns for how many seconds the files of a user are kept.
func (t TrashTimes) For(owner uint32) uint64 {
	for _, s := range t {
		if s.Covers(owner) {
			return uint64(s.Keep.Seconds())
		}
	}
	return 0
}

// Longest returns for how many seconds anybody's files may be kept.
func (t TrashTimes) Longest() (seconds uint64) {
	for _, s := range t {
		seconds = max(seconds, uint64(s.Keep.Seconds()))
	}
	return seconds
}

// DropsSome reports whether the files of at least one user are not kept.
func (t TrashTimes) DropsSome() bool {
	for _, s := range t {
		if s.Keep == 0 && (!s.Personal || t.For(s.Owner) == 0) {
			return true
		}
	}
	return false
}
