package trash

import (
	"cmp"
	"slices"
	"time"

	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// pageNames is how many names of an owner are read at a time.
const pageNames = 64

// owners chooses names by the shares that the state keeps. So it reads only the names that it takes,
// and those before them whose purge would not help. It remembers how far these reach, because there may
// be millions. They may help later, so it forgets that after a time in proportion to its work.
type owners struct {
	by       measure
	skipped  map[uint32]skipped
	began    time.Time
	worked   time.Duration
	isBehind bool // the last round has read as many names as it may
}

// skipped describes the first names of an owner, whose purge would not help.
type skipped struct {
	upTo  state.TrashedName
	bytes uint64
}

// candidate is an owner during one round. Its share is without the names that were read.
type candidate struct {
	state.TrashShare
	past     state.TrashedName
	page     []state.TrashedName
	hasGiven bool // the round purges one of its names
}

// choose adds names to r until needsMore returns false. It returns false if no purge would help.
func (o *owners) choose(v state.View, list []state.TrashShare, by measure, r *round,
	needsMore func(*round) bool) (bool, error) {
	began := time.Now()
	if o.skipped == nil || o.by != by || !o.isBehind && began.Sub(o.began) > max(sharesAgeMin, sharesAgeFactor*o.worked) {
		*o = owners{by: by, skipped: map[uint32]skipped{}, began: began}
	}
	defer func() { o.worked += time.Since(began) }()
	frees, err := by.test(v)
	var left []*candidate
	for _, s := range list {
		s.Bytes -= min(s.Bytes, o.skipped[s.UID].bytes)
		left = append(left, &candidate{TrashShare: s, past: o.skipped[s.UID].upTo})
	}
	read := 0
	for ; err == nil && len(left) > 0 && read < queueMax && len(r.Purge) < batch && needsMore(r); read++ {
		c := slices.MaxFunc(left, o.compare)
		if len(c.page) == 0 {
			c.page, err = state.TrashedNamesOf(v, c.UID, c.past, pageNames)
		}
		if len(c.page) == 0 {
			left = slices.DeleteFunc(left, func(other *candidate) bool { return other == c })
		} else if err == nil {
			err = o.examineNext(v, c, r, frees)
		}
	}
	o.isBehind = read == queueMax
	return len(left) > 0 || len(r.Purge) > 0, err
}

func (o *owners) compare(a, b *candidate) int {
	if o.by != byNames && a.Bytes != b.Bytes {
		return cmp.Compare(a.Bytes, b.Bytes)
	}
	return cmp.Compare(a.Names, b.Names)
}

// examineNext adds an owner's next name to r, if that helps.
func (o *owners) examineNext(v state.View, c *candidate, r *round, frees func(command.TrashedName) (bool, error)) error {
	n := c.page[0]
	bytes, err := v.KeptBytes(n.TrashedName)
	if err != nil {
		return err
	}
	helps, err := o.by.helps(n.TrashedName, bytes, frees)
	if err != nil {
		return err
	}
	c.past, c.page, c.Names, c.Bytes = n, c.page[1:], c.Names-1, c.Bytes-min(c.Bytes, bytes)
	switch {
	case helps:
		if !c.hasGiven { // the command may fail, or stop at a large file, so the next round begins with this name
			n.Cookie--
			o.skipped[c.UID] = skipped{n, o.skipped[c.UID].bytes}
		}
		r.Purge, r.bytes, c.hasGiven = append(r.Purge, c.past.TrashedName), r.bytes+bytes, true
	case !c.hasGiven:
		o.skipped[c.UID] = skipped{n, o.skipped[c.UID].bytes + bytes}
	}
	return nil
}
