package state

import (
	"cmp"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// LevelClasses adds the classes and ages of fs.Policy.
const LevelClasses = record.LevelClasses

// AgeStepMax is the most that data ages from one command.MarkAge to the next.
const AgeStepMax = record.AgeStepMax

type (
	// Ages tells how old log entries are.
	Ages = record.Ages
	// Classes has the classes of the nodes' disks.
	Classes = record.Classes
)

// Ages returns the marks of command.MarkAge.
func (v clusterView) Ages() (r Ages, err error) {
	_, err = record.Get(v.r, []byte(record.KeyAges), &r)
	return r, err
}

// Classes returns what command.SetClasses has recorded.
func (v clusterView) Classes() (r Classes, err error) {
	_, err = record.Get(v.r, []byte(record.KeyClasses), &r)
	return r, err
}

// YoungAges returns the values of fs.Policy.OldAfter that young blobs have, in rising order.
func (v clusterView) YoungAges() (list []fs.Age, err error) {
	for from, found := uint64(0), true; found && err == nil; {
		found = false
		first, end := record.Key1(record.KeyYoung, from), []byte{record.KeyYoung + 1}
		err = record.Scan(v.r, first, end, func(key, _ []byte) (bool, error) {
			age, err := record.KeyNumber(key, 1)
			list, from, found = append(list, fs.Age(age)), age+1, true
			return false, err
		})
	}
	return list, err
}

// YoungBlobs returns at most limit of the oldest young blobs that have one of some ages as their
// fs.Policy.OldAfter. They come after past, which may be the zero value.
func (v clusterView) YoungBlobs(ages []fs.Age, past *BlobRecord, limit int) (list []BlobRecord, err error) {
	for _, age := range ages {
		from, left := record.After(record.YoungKey(age, past.Index, past.ID)), limit
		err := record.Scan(v.r, from, record.Key1(record.KeyYoung, uint64(age)+1), func(key, _ []byte) (bool, error) {
			id, err := record.YoungBlobID(key)
			if err != nil {
				return false, err
			}
			b, _, err := v.BlobRecord(id)
			list, left = append(list, b), left-1
			return left > 0, err
		})
		if err != nil {
			return nil, err
		}
	}
	slices.SortFunc(list, func(a, b BlobRecord) int { return cmp.Or(cmp.Compare(a.Index, b.Index), a.ID.Compare(b.ID)) })
	return list[:min(len(list), limit)], nil
}

// DueBlobs returns up to limit young blobs that have reached their age. It reads only their keys.
func (v clusterView) DueBlobs(now fs.Time, limit int) (due []fs.BlobID, err error) {
	marks, err1 := v.Ages()
	ages, err2 := v.YoungAges()
	for err = cmp.Or(err1, err2); err == nil && len(ages) > 0 && len(due) < limit; ages = ages[1:] {
		end := record.YoungKey(ages[0], marks.Older(ages[0], now)+1, fs.BlobID{})
		err = record.Scan(v.r, record.Key1(record.KeyYoung, uint64(ages[0])), end, func(key, _ []byte) (bool, error) {
			id, err := record.YoungBlobID(key)
			due = append(due, id)
			return len(due) < limit, err
		})
	}
	return due, err
}
