package printable

import "github.com/dustin/go-humanize/english"

// Plural returns a number with its noun, such as "1 copy" or "1,000 copies".
func Plural[N int | uint64](n N, noun string) string { return english.Plural(int(n), noun, "") }
