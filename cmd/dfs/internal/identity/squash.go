package identity

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
	"dfs/fs"
	"dfs/fs/access"
)

// squashFlags are the options that restrict the certificate of a mount to some users.
type squashFlags struct {
	cmd  *cobra.Command
	root bool
	user string
}

func (f *squashFlags) declare(cmd *cobra.Command) {
	f.cmd = cmd
	cmd.Flags().BoolVar(&f.root, "root-squash", false,
		"let a mount act as any user but root, who becomes nobody (65534)")
	cmd.Flags().StringVar(&f.user, "user", "",
		"let a mount act only as this user, given as USER or USER:GROUP, by name or number")
}

// squash returns the restriction that the options ask for.
func (f *squashFlags) squash() (s fs.Squash, err error) {
	switch given := f.cmd.Flags().Changed("user"); {
	case f.root && given:
		return s, admin.UsageError("give either --root-squash or --user")
	case f.root:
		return fs.Squash{UID: fs.Nobody, GID: fs.Nobody}, nil
	case !given:
		return s, nil
	case f.user == "":
		return s, admin.UsageError("--user is empty; for a mount that may act as every user, leave it out")
	}
	name, group, hasGroup := strings.Cut(f.user, ":")
	s.All = true
	if s.UID, err = access.UserID(name); err != nil {
		return s, admin.UsageError("--user: %v", err)
	}
	if !hasGroup {
		u, err := access.NamedUser(name)
		if err != nil || len(u.Groups) == 0 {
			return s, admin.UsageError("--user: this machine does not know user %s; give the group too, as in --user %[1]s:%[1]s",
				name)
		}
		group = strconv.FormatUint(uint64(u.GID), 10)
	}
	if s.GID, err = access.GroupID(group); err == nil {
		err = s.Validate()
	}
	if err != nil {
		return s, admin.UsageError("--user: %v", err)
	}
	return s, nil
}

// describeSquash continues a sentence about a certificate.
func describeSquash(s fs.Squash) string {
	switch {
	case s.All:
		return fmt.Sprintf(", only as user %d with group %d", s.UID, s.GID)
	case s.On():
		return ", as any user but root"
	}
	return ""
}
