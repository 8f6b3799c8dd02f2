// Package blobrpc makes a [blob.Store] available to other machines over gRPC: [Server] serves a
// store, and [Client] implements blob.Store by calling a Server.
//
// Each method is one RPC of the service blobpb.Blobs. Errors are sent as codes of package fs (see
// cluster/rpcerr). Each call carries the id of the node that it is meant for, and a server refuses
// calls for other nodes. After an address has been given to another node, that node must not
// execute deletions meant for the old one, nor vote in its name.
//
// A second service, blobpb.Chain, lets nodes forward a blob while it arrives: see
// [Server.RegisterChain] and blob.Forwarder.
//
// Caveat: a Server does not limit the memory that blobs take while they are staged. The gRPC server
// under it has to: cluster.Server receives at most 256 MiB of them at once, and the others wait in
// the clients.
package blobrpc
