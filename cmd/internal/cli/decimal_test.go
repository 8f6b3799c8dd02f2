package cli

import (
	"testing"

	"github.com/spf13/pflag"
)

// When this fails, the type decimal need not remove leading zeros any more.
func TestPflag_ReadsALeadingZeroAsOctal(t *testing.T) {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	n := flags.Int("n", 0, "")
	if err := flags.Set("n", "010"); err != nil || *n != 8 {
		t.Errorf("010 is %d, %v", *n, err)
	}
}
