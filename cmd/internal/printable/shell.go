package printable

import (
	"regexp"
	"strings"
)

var plainWord = regexp.MustCompile(`^[-\w/.:=@+,]+$`)

// ShellWord returns text as one word for a shell. It adds quotes only where they are needed.
func ShellWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
