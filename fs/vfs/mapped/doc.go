// Package mapped finds out what programs have stored in shared memory mappings of files.
//
// A kernel writes back whole pages of a shared mapping, and does not say which bytes a program has
// changed. If a mount wrote such a page as it is, it would undo what another mount has stored in
// the same page meanwhile. So for each page that two mounts may have at the same time, [Files]
// keeps a copy of what the kernel was given, the twin. Only the bytes that differ from the twin are
// written, as in the distributed shared memory systems Munin and TreadMarks. See
// vfs/locks/DESIGN.md, "Stores through mappings".
//
// Moments order the reads of pages and their removal from the kernel's cache: a removal that begins
// at a later moment than a read also removes the pages of that read.
package mapped
