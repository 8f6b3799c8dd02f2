package world

import (
	"slices"

	"dfs/fs"
	"dfs/test/sim/internal/model"
)

// These keys of Env.Reached count the answers that no mount has given.
const (
	cachedName    = "route name from the kernel"
	cachedMissing = "route missing name from the kernel"
	cachedAttr    = "route attributes from the kernel"
)

// usesKernel reports whether the kernel may answer about an inode, or about names if ino is 0. It does
// not while a call on this mount changes them: Linux locks them, or the guarantees name the exception.
func (m *mount) usesKernel(ino fs.Ino) bool {
	return m.plan.Has(kernelCache) && !slices.ContainsFunc(m.callers, func(c *caller) bool {
		k := c.last
		return k != nil && k.End == 0 && k.changes && (k.ino == 0 || k.ino == ino)
	})
}

func (c *caller) getattr(k *call) (fs.Attr, error) {
	if !c.usesKernel(k.ino) {
		return c.proc.Getattr(k.ctx, k.ino)
	}
	if _, ok := c.kernel.Attr(k.ino); ok {
		c.noteCached(k, cachedAttr)
	}
	return c.kernel.Getattr(k.ctx, c.proc.FS, k.ino)
}

func (c *caller) resolve(k *call, n fs.Name) (fs.Attr, error) {
	switch ino, ok := c.kernel.Name(n); {
	case !c.usesKernel(ino):
		return c.proc.Lookup(k.ctx, n.Dir, n.Name)
	case ok && ino == 0:
		c.noteCached(k, cachedMissing)
	case ok:
		c.noteCached(k, cachedName)
	}
	return c.kernel.Lookup(k.ctx, c.proc.FS, n)
}

func (c *caller) noteCached(k *call, route string) {
	c.Reached[route]++
	c.Notef(c.name, "#%d takes the %s", k.ID, route)
}

// invalidate drops what the kernel itself knows to be outdated after a change.
func (m *mount) invalidate(k *call) {
	if k.ino != 0 {
		m.kernel.DropAttr(k.ino)
		return
	}
	m.kernel.DropAttrs() // calls on names do not say which inodes they have met
	for _, n := range k.names {
		m.kernel.DropName(n)
	}
	if len(k.names) == 0 {
		m.kernel.DropNames()
	}
}

// askOtherKernels follows each step. Programs on the other mounts look at what it has changed, if their
// kernels still answer.
func (c *caller) askOtherKernels(k *call) {
	for _, m := range c.mounts {
		if m != c.mount && k != nil && k.changes {
			m.glanceAt(k.ino)
			m.glanceAt(k.linked)
			for _, n := range k.names {
				m.glanceAt(n.Dir)
				m.glanceAtName(n)
			}
		}
	}
}

// fillKernel gives the kernel something to cache, also in runs that have no steps that look.
func (c *caller) fillKernel() {
	switch n := c.pick(6); {
	case n == 0 && len(c.files) > 0:
		c.stat()
	case n == 1:
		c.lookup()
	}
}

func (m *mount) glanceAt(ino fs.Ino) {
	if a, ok := m.kernel.Attr(ino); ok && a.Nlink > 0 && m.usesKernel(ino) {
		k := m.glance(m.showAttr(a)())
		m.history.See(k, model.Ino(ino), func(f *model.File) { m.seeAttr(f, a) })
		m.sawTimes(k, a)
	}
}

func (m *mount) glanceAtName(n fs.Name) {
	if ino, ok := m.kernel.Name(n); ok && m.usesKernel(0) {
		k := m.glance(show(n).String())
		if ino == 0 {
			k.Refusal = model.NotExist
		}
		m.history.Names(k, func(t *model.Tree) { t.Lookup(nameOf(n), model.Ino(ino)) })
	}
}

// glance returns a call that the kernel answers at once.
func (m *mount) glance(what string) *model.Call {
	k := m.observer("asks the kernel of " + m.link.Name + " for " + what)
	k.Mount, k.Committed = m.id, 0
	return k
}
