package rpc

import (
	"errors"
	"fmt"
	"io"

	"dfs/cluster/pki"
	"dfs/fs"
)

type Protocol byte

// The protocols that share the port.
const (
	ProtocolRaft  Protocol = 1
	ProtocolGRPC  Protocol = 2
	ProtocolEnrol Protocol = 3 // the only one for machines without a certificate
	ProtocolCalls Protocol = 4 // unary gRPC calls, one at a time; see package directcall
)

func (p Protocol) String() string {
	switch p {
	case ProtocolRaft:
		return "raft"
	case ProtocolGRPC:
		return "grpc"
	case ProtocolEnrol:
		return "enrol"
	case ProtocolCalls:
		return "direct calls"
	}
	return fmt.Sprintf("protocol %d", byte(p))
}

// preambleVersion changes when an older build can no longer understand what follows the preamble.
const preambleVersion = 1

// preamble begins every connection, in both directions: magic, version, and one more byte. The
// dialler sends the protocol; the listener replies with a status. The reply costs one round trip
// per connection. In return the dialler knows that a live process of a compatible version has taken
// the connection, or why it was refused.
type preamble struct {
	version byte
	code    byte // the Protocol from the dialler, the status from the listener
}

const preambleSize = 6

var magic = [4]byte{0xdf, 'd', 'f', 's'}

// The statuses of the listener's reply.
const (
	statusOK       byte = 0
	statusVersion  byte = 1  // the listener uses another version
	statusProtocol byte = 2  // the listener does not serve this protocol
	statusRole     byte = 3  // the dialler's certificate does not allow this protocol
	statusTLS      byte = 4  // the listener demands TLS, and the dialler does not use it
	statusPlain    byte = 5  // the listener does not use TLS, but the dialler does
	statusBusy     byte = 6  // the dialler has too many connections
	statusUser     byte = 7  // the listener does not serve this user of its machine
	statusRevoked  byte = 8  // the dialler's certificate is revoked
	statusRetired  byte = 9  // the same, and the dialler is a node that was removed
	statusUnknown  byte = 10 // see pki.ErrUnknown
)

// These errors tell that only one side uses TLS. The first two are the listener's, the others the
// dialler's.
var (
	errSpeaksTLS   = fmt.Errorf("the peer uses TLS, but this node was started without --tls-dir: %w", fs.ErrPermission)
	errSpeaksPlain = fmt.Errorf("the peer does not use TLS, but this node demands it: %w", fs.ErrPermission)
	errDemandsTLS  = fmt.Errorf("the node speaks TLS only; set --tls-dir to a directory made by 'dfs ca issue': %w",
		fs.ErrPermission)
	ErrOffersPlain = fmt.Errorf("the node does not use TLS: it was started without --tls-dir, "+
		"or another program listens there: %w", fs.ErrPermission)
)

// The dialler reports these errors after the listener's pki.Trust has refused it.
var (
	errOwnRevoked = fmt.Errorf("the node does not accept this machine's certificate: %w", pki.ErrRevoked)
	errOwnRetired = fmt.Errorf("%w: %w", errRetired, errOwnRevoked)
	errOwnUnknown = fmt.Errorf("the node does not accept this machine's certificate: %w", pki.ErrUnknown)
)

// errNotThisUser is what the dialler reports after the listener has refused it with errOtherUser.
var errNotThisUser = fmt.Errorf("without TLS the node serves only root and the user who runs it: run this command as "+
	"one of them (sudo), give the cluster certificates (dfs ca init), or, if every user of its machine may do "+
	"everything, start the node with --insecure: %w", fs.ErrPermission)

// recordHandshake is the first byte of every TLS connection; the second is 3.
const recordHandshake = 0x16

// errNotDFS tells that the other side is not a dfs process: it may be a browser, a port scanner or
// another server.
var errNotDFS = errors.New("the other side does not speak the dfs protocol")

func writePreamble(w io.Writer, p preamble) error {
	_, err := w.Write([]byte{magic[0], magic[1], magic[2], magic[3], p.version, p.code})
	return err
}

func readPreamble(r io.Reader) (preamble, error) {
	var b [preambleSize]byte
	n, err := io.ReadFull(r, b[:])
	if n > 1 && b[0] == recordHandshake && b[1] == 3 {
		return preamble{}, errSpeaksTLS
	}
	if n >= len(magic) && [4]byte(b[:4]) != magic {
		return preamble{}, fmt.Errorf("%w (it sent %q)", errNotDFS, b[:n])
	}
	if err != nil {
		return preamble{}, fmt.Errorf("preamble cut off after %d bytes: %w", n, err)
	}
	return preamble{version: b[4], code: b[5]}, nil
}

// clientPreamble does the dialler's half of the exchange.
func clientPreamble(c io.ReadWriter, proto Protocol) error {
	if err := writePreamble(c, preamble{preambleVersion, byte(proto)}); err != nil {
		return fmt.Errorf("send preamble: %w", err)
	}
	p, err := readPreamble(c)
	if err != nil {
		return fmt.Errorf("no answer to the preamble (is this the node's RPC port, 7400 by default?): %w", err)
	}
	switch {
	case p.code == statusOK && p.version == preambleVersion:
		return nil
	case p.version != preambleVersion:
		return fmt.Errorf("the node uses protocol version %d, this build uses %d; upgrade the older one: %w",
			p.version, preambleVersion, fs.ErrNotSupported)
	case p.code == statusRole:
		return fmt.Errorf("the node does not allow %s with this certificate: %w", proto, fs.ErrPermission)
	case p.code == statusRevoked:
		return errOwnRevoked
	case p.code == statusRetired:
		return errOwnRetired
	case p.code == statusUnknown:
		return errOwnUnknown
	case p.code == statusTLS:
		return errDemandsTLS
	case p.code == statusPlain:
		return ErrOffersPlain
	case p.code == statusBusy:
		return fmt.Errorf("the node has too many connections from this machine; use fewer mounts here: %w", fs.ErrUnavailable)
	case p.code == statusUser:
		return errNotThisUser
	case p.code == statusProtocol:
		return fmt.Errorf("the node does not serve %s on this port: %w", proto, fs.ErrNotSupported)
	}
	return fmt.Errorf("the node answered with status %d: %w", p.code, fs.ErrNotSupported)
}

// serverPreamble does the listener's half of the exchange and returns the protocol that the dialler
// asks for. check decides whether to serve it: the dialler gets the status, the log gets the error.
func serverPreamble(c io.ReadWriter, check func(Protocol) (status byte, err error)) (Protocol, error) {
	p, err := readPreamble(c)
	if err != nil {
		return 0, err // no reply: a peer that sent no preamble would not understand one
	}
	var status byte
	proto := Protocol(p.code)
	if p.version != preambleVersion {
		status, err = statusVersion, fmt.Errorf("it speaks version %d of the protocol, this build %d: %w",
			p.version, preambleVersion, fs.ErrNotSupported)
	} else {
		status, err = check(proto)
	}
	if e := writePreamble(c, preamble{preambleVersion, status}); e != nil && err == nil {
		err = fmt.Errorf("answer preamble: %w", e)
	}
	return proto, err
}
