package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"time"

	"dfs/fs"
)

const (
	// rulesDir has two copies of the rules. Each backup stores them under the next number, because
	// buckets may expire old objects, or refuse to replace them. The greatest number counts.
	rulesDir    = "rules"
	rulesCopies = 2

	// keepLastDefault was the only default rule of earlier versions.
	keepLastDefault = 7
	// nightlySpanMax is the time that keepLastDefault nightly backups span if half of the nights fail.
	nightlySpanMax = 2 * keepLastDefault * 24 * time.Hour
)

// keepDefault applies where nobody has set rules.
var keepDefault = Retention{Last: keepLastDefault, Daily: 7, Weekly: 5, Monthly: 12, Yearly: 5}

var rulesNames = regexp.MustCompile(`^` + rulesDir + `/(\d{12})\.[a-z2-7]{8}(` + regexp.QuoteMeta(tempSuffix) + `)?$`)

var errRulesUnreadable = errors.New("the stored rules of the place cannot be read; set them again with the --keep flags")

// rules say which backups of a place may be deleted. They are stored as JSON.
type rules struct {
	// Keep is zero while the place has backups of earlier versions whose rules are unknown.
	Keep Retention
	// ByDefault names the backups to which keepDefault applies while Keep is zero, in their order. All
	// others stay: earlier versions have kept them by rules that they did not store.
	ByDefault []string `json:",omitempty"`
	pauses

	unreadable bool // nothing may be deleted, and the stored copies stay
}

func (k *rules) areSet() bool { return k.Keep != Retention{} }

func (k *rules) retention() Retention {
	if k.areSet() {
		return k.Keep
	}
	return keepDefault
}

// governed returns those backups to which the rules apply.
func (k *rules) governed(all []Backup) []Backup {
	return slices.DeleteFunc(slices.Clone(all), func(b Backup) bool {
		_, listed := slices.BinarySearch(k.ByDefault, b.Name)
		return !k.areSet() && !listed
	})
}

// old returns the backups to delete.
func (k *rules) old(all []Backup) []Backup {
	_, old := k.retention().split(k.governed(all), k.pauses)
	return old
}

// forRun returns the rules for a command that was given some, or none, at a place with these backups.
func (k rules) forRun(given Retention, all []Backup) rules {
	if given != (Retention{}) {
		return rules{Keep: given, pauses: k.pauses}
	}
	if k.areSet() || k.unreadable {
		return k
	}
	if governed := k.governed(all); len(governed) < len(all) && !looksNightly(all) {
		k.ByDefault = namesOf(governed)
		return k
	}
	// Stored rules also bind earlier versions, whose default would delete the history.
	return rules{Keep: keepDefault, pauses: k.pauses}
}

// forPrune is forRun for a command that makes no backup. Without any rules, it deletes none.
func (k rules) forPrune(given Retention, all []Backup) rules {
	if given == (Retention{}) && !k.areSet() {
		return rules{}
	}
	return k.forRun(given, all)
}

// after returns the rules once the next backup has joined the earlier ones.
func (k rules) after(earlier []Backup, next Backup) rules {
	k.pauses = k.pauses.after(earlier, next)
	if !k.areSet() && !k.unreadable {
		k.ByDefault = append(slices.Clone(k.ByDefault), next.Name)
	}
	return k
}

// looksNightly reports whether the backups are what a nightly job of an earlier version leaves.
// Names in the future do not tell: they are a millisecond apart, however much time has passed.
func looksNightly(all []Backup) bool {
	if len(all) == 0 || len(all) > keepLastDefault {
		return false
	}
	newest := all[len(all)-1].Time()
	return newest.Sub(all[0].Time()) <= nightlySpanMax && time.Until(newest) <= clockSkewMax
}

// listRules returns all objects with rules, and the finished ones with the greatest number.
func (r *Repository) listRules(ctx context.Context) (all, newest []object, number uint64, _ error) {
	for o, err := range r.list(ctx, rulesDir) {
		if err != nil {
			return nil, nil, 0, err
		}
		parts := rulesNames.FindStringSubmatch(o.name)
		if parts == nil {
			continue
		}
		all = append(all, o)
		switch n, _ := strconv.ParseUint(parts[1], 10, 64); { // they are digits
		case parts[2] == tempSuffix:
		case n > number:
			newest, number = []object{o}, n
		case n == number:
			newest = append(newest, o)
		}
	}
	return all, newest, number, nil
}

// readRules never falls back on a lower number, whose rules may keep less.
func (r *Repository) readRules(ctx context.Context) (rules, error) {
	_, copies, _, err := r.listRules(ctx)
	for _, o := range copies {
		if k, err := r.readRulesCopy(ctx, o.name); !isUnreadable(err) {
			return k, err
		}
	}
	return rules{unreadable: len(copies) > 0}, err
}

func (r *Repository) readRulesCopy(ctx context.Context, name string) (k rules, err error) {
	err = confirmDamage(ctx, func() error {
		data, err := r.read(ctx, name)
		if err != nil {
			return err
		}
		text, _, _ := bytes.Cut(data, []byte("\n"))
		d := json.NewDecoder(bytes.NewReader(text))
		d.DisallowUnknownFields() // a rule of a later version may keep more
		if !bytes.Equal(data, withSum(text)) || d.Decode(&k) != nil {
			return fmt.Errorf("read %s from %s: %w", name, r, fs.ErrCorrupt)
		}
		return nil
	})
	return k, err
}

// verifyRules returns the names of the damaged copies.
func (r *Repository) verifyRules(ctx context.Context) (damaged []string, _ error) {
	_, copies, _, err := r.listRules(ctx)
	for _, o := range copies {
		switch _, err := r.readRulesCopy(ctx, o.name); {
		case errors.Is(err, os.ErrNotExist): // a backup has just replaced it
		case isDamage(err):
			damaged = append(damaged, o.name)
		case err != nil:
			return nil, err
		}
	}
	return damaged, err
}

func (r *Repository) writeRules(ctx context.Context, k rules) error {
	if k.unreadable {
		return nil
	}
	old, _, number, err := r.listRules(ctx)
	if err != nil {
		return err
	}
	text, err := json.Marshal(k)
	if err != nil {
		return err
	}
	for range rulesCopies {
		name := fmt.Sprintf("%s/%012d.%s", rulesDir, number+1, randomName())
		if err := r.put(ctx, name, bytes.NewReader(withSum(text))); err != nil {
			return err
		}
	}
	if err := r.sync(); err != nil {
		return err
	}
	return unlessRefused(removeAll(ctx, r, old))
}
