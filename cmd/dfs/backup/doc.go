// Package backup copies a cluster's files to a local directory or to S3, and restores them into
// another cluster.
//
// A backup is a dump of the metadata as it was at one log index, together with all blobs that it
// needs. The dump is cut into pieces. Pieces and blobs never change, so all backups in a repository share
// them, and a further backup copies only new ones. DESIGN.md explains how a backup is consistent
// although the cluster is in use.
//
// Caveat: a repository belongs to one cluster. A cluster into which files were restored is a new one
// and needs a new repository.
package backup
