package world

import (
	"fmt"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/test/sim/internal/model"
)

// checkedChange is unlink(2) or rename(2) as the kernel makes them: it looks the names up, and the change
// must act on those inodes or fail. Half of the calls keep their directories, as a repeat after ESTALE does.
func (c *caller) checkedChange() {
	names := []fs.Name{c.pickUsedName(), c.pickNewName()}[:1+c.pick(2)]
	keeps, pause := c.pick(2) == 0, []time.Duration{0, time.Millisecond, 50 * time.Millisecond, 4 * time.Second}[c.pick(4)]
	if keeps {
		defer c.keepNames(names)()
	}
	var guards vfs.Guards
	for _, n := range names {
		a, _ := c.lookupAt(n) // after an error the guard is a guess, which must be as safe
		guards = append(guards, vfs.Guard{Name: n, Ino: a.Ino})
	}
	time.Sleep(pause)
	if len(names) == 1 {
		c.unlinkIf(guards, names[0])
	} else {
		c.renameIf(guards, names[0], names[1], 0)
	}
}

func (c *caller) keepNames(names []fs.Name) (release func()) {
	k := c.begin(0, "keep the directories of %v", names)
	c.proc.AwaitHolders(k.ctx, names...)
	release, err := c.proc.KeepNames(k.ctx, names[0].Dir, names[len(names)-1].Dir)
	c.end(k, nil) // a repeat goes on after any error
	if err != nil {
		return func() {}
	}
	return release
}

func checkNames(t *model.Tree, guards vfs.Guards) {
	for _, g := range guards {
		t.Check(nameOf(g.Name), model.Ino(g.Ino))
	}
}

func showGuards(guards vfs.Guards) (text string) {
	for _, g := range guards {
		text += fmt.Sprintf(", if %s is %d", show(g.Name), g.Ino)
	}
	return text
}
