package state

import (
	"cmp"
	"math"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

// Requests to empty the trash; see DESIGN.md, "The trash".

// NextEmptying returns a request to empty the trash, or the zero value if there is none. A request
// is not returned until the leader has finished all tree removals that began before it.
func (v clusterView) NextEmptying() (command.Emptying, error) {
	dirs, err := record.TrashDirs(v.r, record.TrashEmptying, 1)
	if err != nil || len(dirs) == 0 {
		return command.Emptying{}, err
	}
	var request record.Emptying
	if _, err = record.Get(v.r, record.EmptyingKey(dirs[0]), &request); err != nil {
		return command.Emptying{}, err
	}
	waits := false
	removals := record.TrashKey(record.TrashRemoval)
	err = record.Scan(v.r, removals, record.PrefixEnd(removals), func(_, value []byte) (bool, error) {
		var r record.Removal
		err := record.Decode(value, &r)
		waits = r.From < request.End
		return !waits, err
	})
	if err != nil || waits {
		return command.Emptying{}, err
	}
	return command.Emptying{Dir: dirs[0], End: request.End}, nil
}

// ToEmpty returns those of some names that a request to empty the trash covers. These include the
// names to which no path leads any more, because the request may have purged their directories.
func (v View) ToEmpty(e command.Emptying, names []TrashedName) (list []command.TrashedName, err error) {
	trash, _, err := v.at(fs.RootIno.In(fs.Trash))
	if err != nil {
		return nil, err
	}
	var request record.Emptying
	if _, err := record.Get(v.r, record.EmptyingKey(e.Dir), &request); err != nil {
		return nil, err
	}
	ends := map[fs.Ino]fs.Cookie{}
	for _, n := range names {
		end, known := ends[n.Dir]
		if !known {
			if end, err = v.endOfEmptying(trash, e, n.Dir); err != nil {
				return nil, err
			}
			ends[n.Dir] = end
		}
		covered := n.Cookie < end
		if covered && request.Share != 0 {
			if covered, err = v.belongsTo(request.Share, n.TrashedName); err != nil {
				return nil, err
			}
		}
		if covered {
			list = append(list, n.TrashedName)
		}
	}
	return list, nil
}

// ownedNamesMax bounds the names that belongsTo reads for one directory.
const ownedNamesMax = 4096

// belongsTo reports whether a name in the trash is one owner's, with all names below it. Otherwise its
// purge would cut off the files of others. It is false if too many names are below it; these are older,
// so the owner's have mostly been purged by then.
func (v View) belongsTo(share record.ShareID, name command.TrashedName) (bool, error) {
	top, err := record.ReadDeleted(v.r, name.Dir, name.Cookie)
	if top == nil || top.Share != share {
		return false, err
	}
	inos, isOwn := []fs.Ino{top.Ino}, true
	for n := 0; n < len(inos) && isOwn && err == nil; n++ {
		err = record.EachDeleted(v.r, inos[n], 0, func(_ fs.Cookie, d *record.Deleted) (bool, error) {
			inos = append(inos, d.Ino)
			isOwn = d.Share == share && len(inos) <= ownedNamesMax
			return isOwn, nil
		})
	}
	return isOwn, err
}

// endOfEmptying returns a bound for one directory: the request e purges the deleted names there that
// have lower cookies. If the directory is in a tree that was removed before the request, there is no
// bound, because the background removal moves its names to the trash later.
func (v View) endOfEmptying(trash View, e command.Emptying, dir fs.Ino) (fs.Cookie, error) {
	below, err1 := trash.Within(dir, e.Dir)
	reachable, err2 := trash.Within(dir, fs.RootIno)
	present, err3 := record.ReadInode(v.r, dir)
	removal, _, _, err4 := record.LastName(v.r, dir)
	switch err := cmp.Or(err1, err2, err3, err4); {
	case err != nil || reachable && !below:
		return 0, err
	case removal == nil && (present == nil || present.Nlink == 0), // its own name has been purged
		removal != nil && removal.From != 0 && removal.From < e.End:
		return math.MaxUint64, nil
	}
	return e.End, nil
}
