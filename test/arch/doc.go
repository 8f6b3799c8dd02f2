// Package arch checks the structure of the source tree: which package may import which, and where
// certain things may be done, such as opening sockets.
//
// Each rule is a value with its reason. Rules only parse the source, so they also work on a tree
// that does not compile. For each rule a test plants a violation and checks that the rule reports
// it. Test files may import anything.
//
// The package also lists the failpoints, so that other tests can check the names that they use.
package arch
