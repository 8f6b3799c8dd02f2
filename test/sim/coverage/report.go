package main

import (
	"fmt"
	"os"
	"text/tabwriter"
)

// printBlocks prints the unreached blocks, except those that only pass an error on. Blocks that follow
// each other in one function share a line.
func printBlocks(blocks []*block) {
	for i := 0; i < len(blocks); i++ {
		k := blocks[i]
		if k.reached || k.passesError {
			continue
		}
		tests := k.entry.format(k.pkg)
		for _, next := range blocks[i+1:] {
			if next.reached || next.function != k.function || !next.passesError && next.entry.format(k.pkg) != tests {
				break
			}
			i++
		}
		if tests == "" {
			tests = "NO TEST"
		}
		fmt.Printf("%s:%d-%d %s: %.70s  ⇒ %s\n", k.file, k.first, blocks[i].last, k.name, k.code, tests)
	}
}

// counts are the columns of the table.
type counts struct{ blocks, unreached, passError, named, unnamed int }

func (c *counts) add(k *block) {
	if c.blocks++; k.reached {
		return
	}
	switch c.unreached++; {
	case k.passesError:
		c.passError++
	case k.entry.isEmpty():
		c.unnamed++
	default:
		c.named++
	}
}

func printCounts(blocks []*block) {
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', tabwriter.AlignRight)
	row := func(c counts, name string) {
		fmt.Fprintf(w, "%d\t%d\t%d\t%d\t%d\t  %s\n", c.blocks, c.unreached, c.passError, c.named, c.unnamed, name)
	}
	fmt.Fprint(w, "\nblocks\tunreached\tonly return err\tin testdata\tno test\t\n")
	var pkg, all counts
	for i, k := range blocks {
		pkg.add(k)
		all.add(k)
		if i+1 == len(blocks) || blocks[i+1].pkg != k.pkg {
			row(pkg, k.pkg)
			pkg = counts{}
		}
	}
	row(all, "in all")
	_ = w.Flush() // like fmt.Printf
}
