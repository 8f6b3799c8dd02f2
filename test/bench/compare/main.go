// Command compare measures dfs beside other filesystems: with one mount, with three, and on simulated
// networks. "make bench" runs it, in the root of the repository. ../DESIGN.md has the method.
//
// It starts the clusters itself, and lets the systems take turns at each workload. It prints tables
// in Markdown, and writes the raw results and a plot. Progress goes to standard error.
//
// The exit code is 1 if a workload has failed or the run was interrupted, and 2 after wrong usage.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"syscall"
	"time"

	"dfs/test/bench/internal/report"
	"dfs/test/bench/internal/testbed"
	"dfs/test/bench/internal/workload"
)

// config is the command line.
type config struct {
	settings, systems, workloads list // empty: all
	reports                      list
	rounds, memoryMiB            int
	options                      workload.Options
	programs, dir                string
	json, plot                   string
	peers                        []string
}

// list is a flag with comma-separated values.
type list []string

func (l *list) String() string { return strings.Join(*l, ",") }

func (l *list) Set(values string) error {
	*l = append(*l, strings.Split(values, ",")...)
	return nil
}

const usage = `usage: compare [FLAGS] [PEER…]

A PEER is one more system to measure:
  NAME=DIRECTORY      another build of dfs, if the directory has dfsnode, dfsmount and dfs
  NAME=DIRECTORY      otherwise a mounted filesystem, for the setting "one"
  NAME=DIR,DIR,DIR    one directory of a filesystem through three mounts, also for the setting "three"

Settings and their workloads:
%s
Flags:
`

func parseFlags() *config {
	c := &config{}
	flag.Var(&c.settings, "settings", "run only these `settings`, comma-separated")
	flag.Var(&c.workloads, "workloads", "run only these `workloads`")
	flag.Var(&c.systems, "systems", "measure only these `systems`, and the peers: dfs, dfs-tls, moosefs, moosefs-sync, loopback, local;\n"+
		"the first one is compared with the others")
	flag.IntVar(&c.rounds, "rounds", 3, "how often each workload runs")
	flag.IntVar(&c.memoryMiB, "memory", 0, "cap each server's memory, with the kernel's cache, at so many `MiB`, at least 768;\n"+
		"needs root")
	flag.DurationVar(&c.options.Duration, "time", 3*time.Second, "duration of each workload that runs for a fixed time")
	flag.IntVar(&c.options.Files, "files", 2000, "files for the workloads of the setting \"one\"")
	flag.IntVar(&c.options.LargeMiB, "size", 512, "size of the large file in the setting \"one\", `MiB`")
	flag.IntVar(&c.options.WriterMiB, "link-size", 0, "what each mount writes in the settings \"links\" and \"scale\", `MiB` (default 64 and 16)")
	flag.IntVar(&c.options.Shrink, "shrink", 1, "divide the tree, the dataset and the files on limited links by this `number`, for a trial")
	flag.StringVar(&c.programs, "programs", "bin", "`directory` with the programs of dfs")
	flag.StringVar(&c.dir, "dir", "bin", "`directory` for the data of all clusters, on the disk that is to be used")
	flag.StringVar(&c.json, "json", "", "write the raw results to this `file`")
	flag.StringVar(&c.plot, "plot", "", "write a plot to this SVG `file`")
	flag.Var(&c.reports, "report", "measure nothing, but merge and show the raw results in these `files`")
	flag.Usage = func() {
		fmt.Fprintf(flag.CommandLine.Output(), usage, describeSettings())
		flag.PrintDefaults()
	}
	flag.Parse()
	c.peers = flag.Args()
	return c
}

func main() {
	log.SetFlags(0)
	log.SetPrefix("compare: ")
	// A goroutine that blocks in a system call keeps the others from its processor for a while. So each
	// thread of a workload, and of the proxy, must have one of its own.
	runtime.GOMAXPROCS(max(runtime.NumCPU(), 32))
	if len(os.Args) > 1 && os.Args[1] == testbed.ProxyCommand {
		log.Fatal(testbed.Proxy(os.Args[2:]))
	}
	c := parseFlags()
	b, err := plan(c)
	if err != nil {
		log.Print(err)
		os.Exit(2)
	}
	if err := run(c, b); err != nil {
		log.Fatal(err)
	}
}

func run(c *config, b *benchmark) error {
	if len(c.reports) > 0 {
		results, err := report.Load(c.reports...)
		if err != nil {
			return err
		}
		return publish(c, results)
	}
	// Further signals are ignored, so that the clusters are removed in any case. SIGPIPE comes when
	// Ctrl-C has ended a program that reads the output.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	err := b.run(ctx)
	return errors.Join(err, publish(c, &b.results))
}

func publish(c *config, results *report.Results) (err error) {
	if c.json != "" {
		err = results.Save(c.json)
	}
	if c.plot != "" {
		err = errors.Join(err, os.WriteFile(c.plot, results.Plot(localDisk), 0o644))
	}
	fmt.Print(results.Headline("dfs", "moosefs", "moosefs-sync"), results.Markdown())
	return err
}
