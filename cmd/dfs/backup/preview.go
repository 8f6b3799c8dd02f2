package backup

import (
	"context"
	"slices"
	"time"
)

// Preview says what a Retention would do to a place.
type Preview struct {
	Stored  Retention // the rules of the place; zero if it has none that can be read
	Old     []string  // the backups that would be deleted at most
	Tighter bool      // the rules so far would keep some of these, or are replaced by lower counts
}

// Preview tells what Create (withNew) or Prune would delete. A zero keep stands for the stored rules.
// It changes nothing, and needs no lock.
func (r *Repository) Preview(ctx context.Context, keep Retention, withNew bool) (Preview, error) {
	if err := r.requireKey(ctx); err != nil {
		return Preview{}, err
	}
	stored, err := r.readRules(ctx)
	if err != nil {
		return Preview{}, err
	}
	all, err := r.Backups(ctx)
	if !withNew && len(all) == 0 {
		all, err = r.choose(ctx, "")
	}
	if err != nil {
		return Preview{}, err
	}
	next := stored.forPrune(keep, all)
	if withNew {
		next = stored.forRun(keep, all)
	}
	p := Preview{Stored: stored.Keep, Tighter: len(next.old(all)) > 0} // unknown rules have kept all that is there
	if withNew {
		b := nextBackup(all, time.Now(), 0)
		all, next = append(all, b), next.after(all, b)
		stored.pauses = next.pauses
	}
	if p.Old = namesOf(next.old(all)); stored.areSet() {
		p.Tighter = len(without(next.old(all), namesOf(stored.old(all)))) > 0 || withNew && next.Keep.lowers(stored.Keep)
	}
	return p, nil
}

func namesOf(all []Backup) (names []string) {
	for _, b := range all {
		names = append(names, b.Name)
	}
	return names
}

// without returns the backups that have none of the names.
func without(all []Backup, names []string) []Backup {
	names = slices.Sorted(slices.Values(names))
	return slices.DeleteFunc(slices.Clone(all), func(b Backup) bool {
		_, found := slices.BinarySearch(names, b.Name)
		return found
	})
}
