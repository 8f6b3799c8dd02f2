package limits

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/pki"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/dfs/internal/paths"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/manage"
	"dfs/cmd/internal/printable"
	"dfs/cmd/internal/survey"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

const policyLong = `A policy says how the data of all files below a directory is stored: how many replicas it has, whether
it is erasure-coded when it is old, in which zones and on which class of disks it is, and whether the
nodes compress it. A directory inside can have a policy of its own. What that does not set is inherited,
and in the end comes from the settings of the cluster.

` + paths.Help + `

New files follow the policy at once, apart from this: a mount always writes as many replicas as the
cluster's settings say, and the cluster adds, removes or compresses replicas a moment later. So fsync
gives the same promise in every directory when it returns. Files that exist already are changed in the
background.

A directory with a policy behaves like a filesystem of its own, as one with a quota: mv copies
directories into and out of it, and a file cannot have hard links both inside and outside.`

// PolicyCommand returns the command "dfs policy".
func PolicyCommand(a *admin.Options) *cobra.Command {
	return admin.ParentCommand(&cobra.Command{
		Use:   "policy",
		Short: "Set replicas, erasure coding, zones, disks and compression for the files below a directory",
		Long:  policyLong,
		Example: `  dfs policy set /scratch --replicas 1
  dfs policy set /archive --code 4+2 --placement cellar,attic
  dfs policy set /projects --class ssd --old-after 30d --old-class hdd
  dfs policy set /logs --compress on
  dfs policy show /archive/2024
  dfs policy rm /scratch`,
	}, policySetCommand(a), policyRmCommand(a), policyShowCommand(a),
		admin.ListCommand(a, "ls", "List the directories that have a policy", policies, writePolicies))
}

// policies returns the directories that have a policy.
func policies(c *metarpc.Client, ctx context.Context) ([]fs.Quota, error) {
	return manage.Policies(ctx, c)
}

// changePolicy gives a directory the policy that edit makes of its own, by calling apply. If data
// would lose redundancy, it first says how much, and asks.
func changePolicy(a *admin.Options, cmd *cobra.Command, arg string, edit func(own fs.Policy) fs.Policy,
	apply func(ctx context.Context, c *metarpc.Client, dir string) error) error {
	var dir, warning string
	err := a.WithClient(cmd.Context(), func(c *metarpc.Client, _ *pki.Credentials) (err error) {
		if dir, err = paths.InTree(cmd.Context(), c, arg); err != nil {
			return err
		}
		change, err := manage.PlanPolicy(cmd.Context(), c, dir, edit)
		if err == nil {
			warning = change.Warning(cmd.Context(), c)
		}
		return err
	})
	if err == nil && warning != "" {
		if err = output.Printf(cmd.ErrOrStderr(), "%s\n", warning); err == nil {
			err = output.Confirm(cmd)
		}
	}
	if err != nil {
		return err
	}
	return a.ConnectLong(cmd.Context(), func(ctx context.Context, c *metarpc.Client) error { return apply(ctx, c, dir) })
}

var policyFlags = []string{"replicas", "code", "placement", "compress", "class", "old-after", "old-class"}

func policySetCommand(a *admin.Options) *cobra.Command {
	var p fs.Policy
	cmd := &cobra.Command{
		Use:   "set DIR",
		Short: "Set the policy of a directory, or change some of its settings",
		Long: `Sets the policy of a directory. Settings that are not given stay as they are. To inherit one again,
remove the policy and set the others.

Blobs with data of several files follow the strongest policy: mounts pack small files that are written
at the same time, and cp --reflink shares data. Such a blob is compressed if one of the files wants it
and none has --compress off.

With --compress on, text takes about a third of the space, but more processor time to write and to read.
Files that do not become smaller stay as they are. A node needs some free space to rewrite its copies.

With one replica, the data is lost if the disk with it fails. If files get less redundancy than they
have, the command says how many bytes that concerns. On a terminal, it then asks whether to go on.`,
		Args: cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			err := paths.CheckDir(args[0])
			if err != nil {
				return err
			}
			err = manage.CheckPolicy(&p)
			for _, name := range policyFlags {
				if f := cmd.Flags().Lookup(name); err == nil && f.Changed &&
					slices.Contains([]string{"", "0", "0s"}, f.Value.String()) {
					err = fmt.Errorf("--%s %q is no setting; to inherit it, remove the policy and set the others",
						name, f.DefValue)
				}
			}
			switch {
			case err != nil:
				return admin.UsageError("%v", err)
			case p.IsZero():
				return admin.UsageError("want --replicas, --code, --placement, --compress, --class, --old-after or --old-class")
			}
			return changePolicy(a, cmd, args[0], p.Over, func(ctx context.Context, c *metarpc.Client, dir string) error {
				if err := c.SetPolicy(ctx, dir, p); err != nil {
					return err
				}
				unmet, err := manage.Unmet(ctx, c, dir) // the policy is set also if this fails
				set := changedPolicy{dir, p, unmet}
				return errors.Join(output.Show(cmd, set, set.write), err)
			})
		},
	}
	cmd.Flags().IntVar(&p.Replicas, "replicas", 0, fmt.Sprintf("copies of the data, on different nodes: 1 to %d",
		fs.PolicyReplicasMax))
	cmd.Flags().StringVar(&p.Code, "code", "",
		"erasure-code large old files with so many data and parity blobs, such as 4+2, or off")
	cmd.Flags().StringVar(&p.Placement, "placement", "", "zones for the data, separated by commas, or any (see dfsnode --zone)")
	cmd.Flags().StringVar(&p.Compress, "compress", "",
		"whether the nodes compress the data on their disks: on or off; otherwise dfsnode --compress decides for new data")
	cmd.Flags().StringVar(&p.Class, "class", "",
		"class of the disks for the data: ssd, hdd, a name of dfsnode --disk-class, or any")
	cmd.Flags().DurationVar(&p.OldAfter, "old-after", 0,
		"age at which data moves to --old-class and gets its --code, such as 30d")
	cmd.Flags().StringVar(&p.OldClass, "old-class", "", "class of the disks for old data")
	output.YesFlag(cmd)
	config.AcceptOnOff(cmd.Flags(), "compress", "code")
	config.NotFromEnvironment(cmd.Flags(), policyFlags...)
	return output.PrintsJSON[changedPolicy](cmd)
}

// describePolicy lists the settings that a policy has.
func describePolicy(p fs.Policy) string {
	var parts []string
	if p.Replicas > 0 {
		parts = append(parts, printable.Plural(p.Replicas, "replica"))
	}
	for _, s := range [][2]string{{"code", p.Code}, {"placement", p.Placement}, {"compress", p.Compress},
		{"class", p.Class}, {"old after", describeAge(p.OldAfter)}, {"old class", p.OldClass}} {
		if s[1] != "" {
			parts = append(parts, s[0]+" "+s[1])
		}
	}
	return strings.Join(parts, ", ")
}

// describeAge returns an age as the flag takes it, or "" for none.
func describeAge(age time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case age == 0:
		return ""
	case age%day == 0:
		return fmt.Sprintf("%dd", age/day)
	}
	return age.String()
}

// changedPolicy is the result of "dfs policy set".
type changedPolicy struct {
	Dir    string
	Policy fs.Policy           // the settings that were given
	Unmet  []diagnosis.Finding // what the nodes cannot do
}

func (p *changedPolicy) write(w io.Writer) error {
	if err := output.Printf(w, "the policy of %s is set: %s\n", p.Dir, describePolicy(p.Policy)); err != nil {
		return err
	}
	for _, f := range p.Unmet {
		if _, err := io.WriteString(w, f.String()); err != nil {
			return err
		}
	}
	return nil
}

func policyRmCommand(a *admin.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "rm DIR",
		Short: "Remove the policy of a directory, but no files",
		Long: `Removes the policy of a directory. Its files then follow the directory around it, or the settings of
the cluster.

Data that is erasure-coded stays so, unless another policy says --code off or names another code. Data
that is compressed stays so, unless another policy says --compress off.`,
		Args: cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			err := paths.CheckDir(args[0])
			if err != nil {
				return err
			}
			none := func(fs.Policy) fs.Policy { return fs.Policy{} }
			return changePolicy(a, cmd, args[0], none, func(ctx context.Context, c *metarpc.Client, dir string) error {
				if err := manage.RemovePolicy(ctx, c, dir); err != nil {
					return err
				}
				return output.Printf(cmd.OutOrStdout(), "the policy of %s is removed\n", dir)
			})
		},
	}
	output.YesFlag(cmd)
	return cmd
}

func policyShowCommand(a *admin.Options) *cobra.Command {
	return output.PrintsJSON[shownPolicy](&cobra.Command{
		Use:   "show DIR",
		Short: "Show how the files in a directory are stored, and which directory says so",
		Args:  cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			err := paths.CheckDir(args[0])
			if err != nil {
				return err
			}
			return a.Connect(cmd.Context(), func(ctx context.Context, c *metarpc.Client) error {
				dir, err := paths.InTree(ctx, c, args[0])
				if err != nil {
					return err
				}
				trees, err := policies(c, ctx)
				if err != nil {
					return err
				}
				s, err := survey.CurrentStatus(ctx, c)
				if err != nil {
					return err
				}
				shown := shownPolicy{dir, true, diagnosis.PolicyAt(trees, dir), diagnosis.UnmetPolicies(s, trees, dir)}
				shown.Replicas = cmp.Or(shown.Replicas, s.Replicas)
				if _, err = c.Explain(ctx, dir); errors.Is(err, fs.ErrNotExist) {
					shown.Exists, err = false, nil
				}
				return errors.Join(output.Show(cmd, shown, shown.write), err)
			})
		},
	})
}

// shownPolicy is the result of "dfs policy show".
type shownPolicy struct {
	Dir    string
	Exists bool
	diagnosis.AppliedPolicy
	Unmet []diagnosis.Finding
}

func (p *shownPolicy) write(w io.Writer) error {
	out := &strings.Builder{}
	t := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	from := func(dir string) string { return cmp.Or(dir, "the cluster") }
	fmt.Fprintln(t, "SETTING\tVALUE\tFROM")
	output.Printf(t, "replicas\t%d\t%s\n", p.Replicas, from(p.ReplicasFrom))
	output.Printf(t, "code\t%s\t%s\n", cmp.Or(p.Code, "as dfsnode --code says"), from(p.CodeFrom))
	output.Printf(t, "placement\t%s\t%s\n", cmp.Or(p.Placement, fs.PolicyAny), from(p.PlacementFrom))
	output.Printf(t, "compress\t%s\t%s\n", cmp.Or(p.Compress, "as dfsnode --compress says"), from(p.CompressFrom))
	output.Printf(t, "class\t%s\t%s\n", cmp.Or(p.Class, fs.PolicyAny), from(p.ClassFrom))
	if p.OldAfter != 0 || p.OldClass != "" {
		output.Printf(t, "old after\t%s\t%s\n", cmp.Or(describeAge(p.OldAfter), "never"), from(p.OldAfterFrom))
		output.Printf(t, "old class\t%s\t%s\n", cmp.Or(p.OldClass, p.Class, fs.PolicyAny),
			from(cmp.Or(p.OldClassFrom, p.ClassFrom)))
	}
	_ = t.Flush() // a strings.Builder does not fail
	for _, f := range p.Unmet {
		out.WriteString(f.String())
	}
	if !p.Exists {
		output.Printf(out, "%s does not exist, or was made a moment ago\n", p.Dir)
	}
	return output.Write(w, out.String())
}

func writePolicies(w io.Writer, list []fs.Quota) error {
	t := output.NewTable(w, "POLICY OF\tREPLICAS\tCODE\tPLACEMENT\tCOMPRESS\tCLASS\tOLD AFTER\tOLD CLASS\tSTATE")
	for i := range list {
		q := &list[i]
		replicas, state := "-", "applied"
		if q.Policy.Replicas > 0 {
			replicas = strconv.Itoa(q.Policy.Replicas)
		}
		if q.PolicyPending {
			state = "being applied to older files"
		}
		output.Printf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n",
			diagnosis.QuotaOwner(q), replicas, output.Dash(q.Policy.Code),
			output.Dash(q.Policy.Placement), output.Dash(q.Policy.Compress), output.Dash(q.Policy.Class),
			output.Dash(describeAge(q.Policy.OldAfter)), output.Dash(q.Policy.OldClass), state)
	}
	return t.Flush()
}
