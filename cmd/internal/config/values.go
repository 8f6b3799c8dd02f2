package config

import (
	"errors"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/pflag"

	"dfs/fs"
)

// AcceptTyped makes flags accept their values as people type them: 7d for a duration, yes and off
// for a boolean, 010 for ten. It may be called again.
func AcceptTyped(flags *pflag.FlagSet) {
	flags.VisitAll(func(f *pflag.Flag) {
		if _, done := f.Value.(typed); done {
			return
		}
		switch kind := f.Value.Type(); {
		case kind == "bool":
			f.Value = typed{f.Value, spellBool}
		case kind == "duration":
			f.Value = typed{f.Value, spellDuration}
			if f.DefValue == "0s" {
				f.DefValue = "0" // the help leaves out a default of 0s only for pflag's own type
			}
		case kind == "int" && f.Name == "days":
			f.Value = typed{f.Value, spellDays}
		case integerType.MatchString(kind):
			f.Value = typed{f.Value, spellInteger}
		}
	})
}

// AcceptOnOff makes flags for which "on" or "off" is one of the values accept the other words of
// ParseBool for it.
func AcceptOnOff(flags *pflag.FlagSet, names ...string) {
	for _, name := range names {
		f := flags.Lookup(name)
		f.Value = typed{f.Value, func(s string) (string, error) {
			on, isWord := boolWords[strings.ToLower(strings.TrimSpace(s))]
			switch {
			case !isWord:
				return s, nil
			case on:
				return "on", nil
			}
			return "off", nil
		}}
	}
}

// typed is the value of a flag whose text is first converted to the spelling that the flag accepts.
type typed struct {
	pflag.Value
	spell func(string) (string, error)
}

func (t typed) Set(s string) error {
	s, err := t.spell(s)
	if err != nil {
		return err
	}
	return t.Value.Set(s)
}

var boolWords = map[string]bool{"yes": true, "on": true, "true": true, "no": false, "off": false, "false": false}

// IsBoolWord reports whether s is yes, on, true, no, off or false, in any case.
func IsBoolWord(s string) bool {
	_, ok := boolWords[strings.ToLower(s)]
	return ok
}

// ParseBool is like strconv.ParseBool, and also knows yes, on, no and off, in any case.
func ParseBool(s string) (bool, error) {
	s = strings.ToLower(strings.TrimSpace(s))
	if on, ok := boolWords[s]; ok {
		return on, nil
	}
	on, err := strconv.ParseBool(s)
	if err != nil {
		return false, errors.New("want yes or no (or on, off, true, false)")
	}
	return on, nil
}

func spellBool(s string) (string, error) {
	on, err := ParseBool(s)
	return strconv.FormatBool(on), err
}

const day = 24 * time.Hour

var (
	// longUnit matches a number of days, weeks or years at the beginning of a duration.
	longUnit = regexp.MustCompile(`^([0-9.]+) *(?i:(w)(?:eeks?)?|d(?:ays?)?|(y)(?:ears?)?) *`)
	// unitWord matches the longer names of hours, minutes and seconds.
	unitWord = regexp.MustCompile(`([0-9.]) *(?:(h)(?:ours?|rs?)|(m)in(?:utes?|s)?|(s)ec(?:onds?|s)?) *`)

	errDuration = errors.New("want a number with a unit, such as 30s, 10m, 12h, 7d, 2w or 1d12h")
)

// ParseDuration is like time.ParseDuration, and also knows the units d (24 hours), w (7 days) and y
// (365 days). These come before the other units, as in 1d12h. Units may be words, as in 90min.
func ParseDuration(s string) (time.Duration, error) {
	s = unitWord.ReplaceAllString(strings.TrimSpace(s), "$1$2$3$4")
	if d, err := time.ParseDuration(s); err == nil {
		return d, nil
	}
	var sum time.Duration
	for {
		part, factor, rest := s, time.Duration(1), ""
		if m := longUnit.FindStringSubmatch(s); m != nil {
			part, factor, rest = m[1]+"h", 24, s[len(m[0]):]
			if m[2] != "" {
				factor *= 7
			} else if m[3] != "" {
				factor *= 365
			}
		}
		d, err := time.ParseDuration(part)
		if err != nil || d < 0 {
			return 0, errDuration
		}
		if d > (math.MaxInt64-sum)/factor {
			return 0, errors.New("want less than 292 years")
		}
		if sum, s = sum+d*factor, rest; s == "" {
			return sum, nil
		}
	}
}

func spellDuration(s string) (string, error) {
	d, err := ParseDuration(s)
	return d.String(), err
}

func spellDays(s string) (string, error) {
	if n, err := spellInteger(s); err == nil {
		return n, nil
	}
	d, err := ParseDuration(s)
	if err != nil || d%day != 0 {
		return "", errors.New("want whole days, such as 30, 30d or 2w")
	}
	return strconv.FormatInt(int64(d/day), 10), nil
}

var (
	integerType  = regexp.MustCompile(`^u?int[0-9]*$`)
	leadingZeros = regexp.MustCompile(`^([+-]?)(?:0_?)+([0-9])`)
)

// spellInteger removes leading zeros, with which pflag would read the number as octal.
func spellInteger(s string) (string, error) {
	s = leadingZeros.ReplaceAllString(strings.TrimSpace(s), "$1$2")
	if _, err := strconv.ParseInt(s, 0, 64); errors.Is(err, strconv.ErrSyntax) {
		return "", errors.New("want a whole number, without a unit or separators, such as 100000")
	}
	return s, nil
}

// trimLists removes the blanks around the commas in lists such as "/a, /b". A list without a blank
// after a comma stays as it is, because the name of a file may end with a blank.
func trimLists(flags *pflag.FlagSet) (err error) {
	flags.Visit(func(f *pflag.Flag) {
		list, ok := f.Value.(pflag.SliceValue)
		if !ok || f.Value.Type() != "stringSlice" {
			return
		}
		var items []string
		spaced := false
		for i, item := range list.GetSlice() {
			spaced = spaced || i > 0 && strings.TrimLeft(item, " \t") != item
			items = append(items, strings.TrimSpace(item))
		}
		if spaced {
			err = errors.Join(err, list.Replace(items))
		}
	})
	return err
}

// checkZone refuses a --zone that no member of a cluster can have.
func checkZone(zone string) error {
	if len(zone) > fs.ZoneMax || !utf8.ValidString(zone) || strings.ContainsFunc(zone, unicode.IsControl) {
		return usagef("--zone %q: want at most %d bytes of text, without control characters", zone, fs.ZoneMax)
	}
	return nil
}
