package cli

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"dfs/cmd/internal/version"
)

// This file turns help texts into manual pages in the man(7) format. Package cobra/doc cannot be
// used: it reads help texts as Markdown and would drop underscores, angle brackets and tables.

func manual(cmd *cobra.Command) string {
	p := &page{}
	date := time.Now()
	if s, err := strconv.ParseInt(os.Getenv("SOURCE_DATE_EPOCH"), 10, 64); err == nil {
		date = time.Unix(s, 0)
	}
	p.line(".TH %s %s %s %s", quote(strings.ToUpper(pageName(cmd))), section(cmd), date.UTC().Format(time.DateOnly),
		quote("dfs "+version.String()))
	p.heading("NAME")
	p.text(pageName(cmd) + " - " + cmd.Short)
	p.heading("SYNOPSIS")
	p.text(cmd.UseLine())
	p.heading("DESCRIPTION")
	if cmd.Long == "" {
		p.text(cmd.Short + ".")
	}
	p.text(cmd.Long)
	p.commands(cmd)
	cmd.InitDefaultHelpFlag()
	cmd.InitDefaultVersionFlag()
	p.flags("OPTIONS", cmd.NonInheritedFlags())
	p.flags("OPTIONS OF EVERY COMMAND", cmd.InheritedFlags())
	if cmd.Example != "" {
		p.heading("EXAMPLES")
		p.literal(strings.Split(cmd.Example, "\n"))
	}
	p.seeAlso(cmd)
	return p.String()
}

// pageName returns the name of a command's page: dfs-node-ls for "dfs node ls".
func pageName(cmd *cobra.Command) string { return strings.ReplaceAll(cmd.CommandPath(), " ", "-") }

func section(cmd *cobra.Command) string { return cmp.Or(cmd.Root().Annotations[Section], "1") }

func isListed(cmd *cobra.Command) bool { return cmd.IsAvailableCommand() && cmd.Name() != "completion" }

type page struct {
	strings.Builder
	headed bool // the last line was a heading, after which no .PP may follow
}

func (p *page) line(format string, args ...any) {
	fmt.Fprintf(p, format+"\n", args...)
	p.headed = false
}

func (p *page) heading(name string) {
	p.line(".SH %s", name)
	p.headed = true
}

// text writes a help text. Indented lines keep their layout, and a line in capitals is a heading.
func (p *page) text(s string) {
	var block []string
	flush := func() {
		p.literal(block)
		block = nil
	}
	afterBlank := false // the previous line was blank
	for l := range strings.SplitSeq(strings.TrimRight(s, "\n"), "\n") {
		switch {
		case l == "":
			afterBlank = true
			continue
		case strings.HasPrefix(l, "  "):
			if afterBlank && len(block) > 0 {
				block = append(block, "")
			}
			block = append(block, l)
		case isHeading(l):
			flush()
			p.line(".SS %s", quote(l[:1]+strings.ToLower(l[1:])))
			p.headed = true
		default:
			flush()
			if afterBlank && !p.headed {
				p.line(".PP")
			}
			p.line("%s", escape(l))
		}
		afterBlank = false
	}
	flush()
}

// isHeading reports whether a line of a help text is a heading, such as "FORMING A CLUSTER".
func isHeading(line string) bool {
	return len(line) > 2 && strings.Trim(line, "ABCDEFGHIJKLMNOPQRSTUVWXYZ ,") == ""
}

func (p *page) literal(lines []string) {
	if len(lines) == 0 {
		return
	}
	if !p.headed {
		p.line(".PP")
	}
	p.line(".nf")
	for _, l := range lines {
		p.line("%s", escape(l))
	}
	p.line(".fi")
}

func (p *page) commands(cmd *cobra.Command) {
	if !cmd.HasAvailableSubCommands() {
		return
	}
	p.heading("COMMANDS")
	for _, group := range slices.Concat(cmd.Groups(), []*cobra.Group{{}}) {
		if group.Title != "" {
			p.line(".SS %s", quote(strings.TrimSuffix(group.Title, ":")))
		}
		for _, c := range cmd.Commands() {
			if isListed(c) && c.GroupID == group.ID {
				p.line(".TP\n\\fB%s\\fP(%s)\n%s", escape(pageName(c)), section(c), escape(c.Short))
			}
		}
	}
}

func (p *page) flags(heading string, flags *pflag.FlagSet) {
	if !flags.HasAvailableFlags() {
		return
	}
	p.heading(quote(heading))
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		value, usage := pflag.UnquoteUsage(f)
		name := "\\fB\\-\\-" + escape(f.Name) + "\\fP"
		if f.Shorthand != "" {
			name = "\\fB\\-" + f.Shorthand + "\\fP, " + name
		}
		if value != "" {
			name += " \\fI" + escape(value) + "\\fP"
		}
		if d := f.DefValue; d != "" && d != "false" && d != "0" && d != "[]" && d != "0s" {
			usage += " (default " + d + ")"
		}
		p.line(".TP\n%s\n%s", name, escape(usage))
	})
}

func (p *page) seeAlso(cmd *cobra.Command) {
	var all []string
	if cmd.HasParent() {
		all = append(all, pageName(cmd.Parent())+"("+section(cmd)+")")
	}
	if list := cmd.Root().Annotations[SeeAlso]; list != "" {
		all = append(all, list)
	}
	if len(all) > 0 {
		p.heading(quote("SEE ALSO"))
		p.text(strings.Join(all, ", "))
	}
}

func quote(s string) string { return `"` + strings.ReplaceAll(escape(s), `"`, `\(dq`) + `"` }

// escape escapes the characters of s that have a meaning in man(7).
func escape(s string) string {
	b := &strings.Builder{}
	for i, r := range s {
		switch {
		case r == '\\':
			b.WriteString(`\e`)
		case r == '-':
			b.WriteString(`\-`)
		case i == 0 && (r == '.' || r == '\''):
			b.WriteString(`\&` + string(r))
		case r > 126:
			fmt.Fprintf(b, `\[u%04X]`, r)
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}
