// Package catalog serves storage nodes' queries about the metadata. Most nodes of a large cluster do
// not have the metadata, and ask one that has.
//
//	keeper, access checks ─▶ Catalog ─┬─▶ Local: the metadata of this node
//	                                  └─▶ Client ── gRPC ──▶ Server ─▶ Local: that of another node
//
// The responding nodes may have applied different parts of the Raft log. A storage node must never act
// on an older state than before (blob/replica/DESIGN.md, "Settle"). So [Seen] remembers the newest
// state that the node has seen, and a metadata node that has not reached it does not respond.
package catalog
