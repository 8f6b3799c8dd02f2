// Package directcall carries unary gRPC calls over TCP connections that serve one call at a time.
//
// gRPC's own transport interleaves all calls to a node on one HTTP/2 connection. Each message then
// passes through two more goroutines on each side, and is divided into frames of 16 KiB. For a
// small read that costs more than the read itself. Here the goroutine that makes the call writes
// the request and reads the reply itself, and one goroutine of the server reads, handles and
// replies:
//
//	client: a call              server: one goroutine per connection
//	  take an idle connection
//	  write the request    ──▶  read the header, run the method's handler,
//	  read the reply       ◀──  which receives the request; write the reply
//	  return the connection
//
// The handlers, the codecs, the metadata and the errors are gRPC's. A [Client] has at most
// [ConnsMax] connections. If none is idle, or if the server is an older version that does not know
// this protocol, the call is made through gRPC as usual. So a Client never has to wait, to
// reconnect or to report that a node cannot be reached: gRPC does that. Streams always use gRPC.
//
// If the caller gives up, it closes the connection, which cancels the handler's context.
package directcall
