package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// mount(8) does not pass suid and dev on to its helper, because they are its defaults. Ours are the
// opposite, so the helper looks for these words where mount(8) has found them. It does get nosuid and nodev.

// callingMount returns the arguments of the parent process if that is mount(8), run by root.
func callingMount() []string {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", os.Getppid())) // empty after an error
	args := strings.Split(strings.TrimSuffix(string(text), "\x00"), "\x00")
	if os.Getuid() != 0 || filepath.Base(args[0]) != "mount" {
		return nil
	}
	return args[1:]
}

// withheldOptions returns those of suid and dev that a call of mount(8) asks for.
func withheldOptions(mountArgs []string, source, dir string) []string {
	f := pflag.NewFlagSet("mount", pflag.ContinueOnError)
	f.SetOutput(io.Discard)
	typed, table := f.StringArrayP("options", "o", nil, ""), f.StringP("fstab", "T", "", "")
	for name, short := range map[string]string{"types": "t", "test-opts": "O", "namespace": "N", "source": "", "target": ""} {
		f.StringP(name, short, "", "")
	}
	for name, short := range map[string]string{"all": "a", "no-canonicalize": "c", "fake": "f", "fork": "F", "mkdir": "m",
		"no-mtab": "n", "read-only": "r", "sloppy": "s", "verbose": "v", "rw": "w", "read-write": "", "onlyonce": ""} {
		f.StringP(name, short, "", "")
		f.Lookup(name).NoOptDefVal = "true" // an unknown flag would take the next argument
	}
	understood := f.Parse(mountArgs) == nil // an unknown flag may hide an operand, or turn fstab off
	*typed, f.ParseErrorsAllowlist.UnknownFlags = nil, true
	if len(mountArgs) == 0 || f.Parse(mountArgs) != nil {
		return nil
	}
	lists, operands := *typed, f.NArg()
	for _, name := range []string{"source", "target"} {
		if f.Changed(name) {
			operands++
		}
	}
	if understood && operands < 2 { // with both, mount(8) reads no fstab
		lists = append(lists, fstabOptions(cmp.Or(*table, os.Getenv("LIBMOUNT_FSTAB"), "/etc/fstab"), source, dir)...)
	}
	all := strings.Split(strings.Join(lists, ","), ",")
	return slices.DeleteFunc(all, func(o string) bool { return o != "suid" && o != "dev" })
}

// fstabOptions returns the options that all lines for a mount have, because mount(8) may have chosen any.
// table is a file, or a directory of such.
func fstabOptions(table, source, dir string) (common []string) {
	files, _ := filepath.Glob(filepath.Join(table, "*.fstab")) // none after an error
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace
	for _, file := range append(files, table) {
		text, _ := os.ReadFile(file) // empty after an error
		for line := range strings.Lines(string(text)) {
			fields := strings.Fields(line)
			if len(fields) >= 4 && unescape(fields[0]) == source && leadsTo(unescape(fields[1]), dir) {
				options := strings.Split(fields[3], ",")
				if common != nil {
					options = slices.DeleteFunc(options, func(o string) bool { return !slices.Contains(common, o) })
				}
				common = options
			}
		}
	}
	return common
}

func leadsTo(path, dir string) bool {
	if filepath.Clean(path) == filepath.Clean(dir) {
		return true
	}
	resolved, err := filepath.EvalSymlinks(path)
	return err == nil && resolved == dir
}
