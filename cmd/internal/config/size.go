package config

import (
	"errors"
	"math"
	"regexp"
	"strings"

	"github.com/dustin/go-humanize"
)

// Bytes is the value of a flag for a size, such as "512MiB", "10GB" or "1048576".
type Bytes uint64

func (b *Bytes) String() string {
	if *b == 0 {
		return "0"
	}
	return strings.ReplaceAll(humanize.IBytes(uint64(*b)), " ", "")
}

// sizeParts splits a size into its number and its unit.
var sizeParts = regexp.MustCompile(`^\s*([0-9.,]+)\s*([A-Za-z]*)\s*$`)

// thousands matches a number whose commas can only separate thousands.
var thousands = regexp.MustCompile(`^[1-9][0-9]{0,2}(,[0-9]{3})+(\.[0-9]+)?$`)

// Set parses s. It refuses numbers that people in different countries read differently.
func (b *Bytes) Set(s string) error {
	m := sizeParts.FindStringSubmatch(s)
	n, err := humanize.ParseBytes(strings.TrimSpace(s))
	if m == nil || err != nil {
		return errors.New("want a size such as 512MiB or 10GB")
	}
	number, inBytes := m[1], m[2] == "" || strings.EqualFold(m[2], "B")
	commas, fraction := strings.Count(number, ","), strings.Contains(number, ".")
	switch {
	case commas > 0 && (!thousands.MatchString(number) || commas == 1 && !fraction && !inBytes):
		return errors.New("a comma is ambiguous: write a fraction with a point, as in 1.5GiB, and thousands without a separator")
	case fraction && inBytes:
		return errors.New("a number with a point needs a unit, as in 0.5GiB")
	case n == 0 && strings.ContainsAny(number, "123456789"):
		return errors.New("that is less than one byte")
	case n > math.MaxInt64:
		return errors.New("want less than 8EiB")
	}
	*b = Bytes(n)
	return nil
}

func (b *Bytes) Type() string { return "size" }
