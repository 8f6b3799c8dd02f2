package cli

import (
	"errors"
	"regexp"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// decimal is the value of an integer flag for which 010 is ten. pflag alone reads it as octal.
type decimal struct{ pflag.Value }

var leadingZeros = regexp.MustCompile(`^([+-]?)(?:0_?)+([0-9])`)

func (d decimal) Set(s string) error {
	err := d.Value.Set(leadingZeros.ReplaceAllString(strings.TrimSpace(s), "$1$2"))
	if errors.Is(err, strconv.ErrSyntax) {
		return errors.New("want a whole number, without a unit or separators, such as 100000")
	}
	return err
}

var integerType = regexp.MustCompile(`^u?int[0-9]*$`)

// readDecimals makes all integer flags of a command and its subcommands decimal.
func readDecimals(cmd *cobra.Command) {
	for _, flags := range []*pflag.FlagSet{cmd.Flags(), cmd.PersistentFlags()} {
		flags.VisitAll(func(f *pflag.Flag) {
			if _, done := f.Value.(decimal); !done && integerType.MatchString(f.Value.Type()) {
				f.Value = decimal{f.Value}
			}
		})
	}
	for _, c := range cmd.Commands() {
		readDecimals(c)
	}
}
