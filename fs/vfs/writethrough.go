package vfs

// WroteThrough is called after a Write if the front end has put the same bytes into its cached
// pages. WritePages then does not take them for stores of a program.
func (h *Handle) WroteThrough(p []byte, off uint64) { h.f.mappings.Wrote(h.Ino(), off, p) }
