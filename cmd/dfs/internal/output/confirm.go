package output

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/printable"
)

// errDeclined is returned if the user does not confirm a change.
var errDeclined = errors.New("nothing was changed")

// YesFlag declares the flag that Confirm reads.
func YesFlag(cmd *cobra.Command) {
	cmd.Flags().BoolP("yes", "y", false, "do not ask before data gets less redundancy; only a command on a terminal asks")
}

// Confirm asks whether to go on, if the command runs on a terminal. The caller has printed what
// would happen.
func Confirm(cmd *cobra.Command) error {
	in, isFile := cmd.InOrStdin().(io.ReadWriter)
	if yes, err := cmd.Flags().GetBool("yes"); err != nil || yes || !isFile || !printable.IsTerminal(in) {
		return err
	}
	if _, err := fmt.Fprint(cmd.ErrOrStderr(), "Continue? [y/N] "); err != nil {
		return err
	}
	reply := make(chan string, 1)
	go func() { // it ends with the process: a read of standard input cannot be interrupted
		line, _ := bufio.NewReader(in).ReadString('\n') // an error is no consent
		reply <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case line := <-reply:
		if line == "y" || line == "yes" {
			return nil
		}
	case <-cmd.Context().Done():
	}
	return errDeclined
}
