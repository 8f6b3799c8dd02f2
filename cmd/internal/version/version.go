// Package version holds the version of dfs. It is in the source, and not set by the linker, so that
// every way to build a commit gives the same one. The packages and the image take it from here.
package version

const number = "0.6.0"

// String returns the version.
func String() string { return number }
