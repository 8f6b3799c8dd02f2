package rpc

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"sync"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/protobuf/proto"

	"dfs/cluster/clusterpb"
	"dfs/cluster/internal/endpoint"
	"dfs/cluster/pki"
	"dfs/fs"
)

// Limits of enrolment: how a machine without a certificate gets one by a join token.
const (
	enrolMessageMax = 16 << 10         // bytes of a request or a reply
	enrolsMax       = 8                // requests handled at the same time
	enrolRate       = 5                // requests per second from one address, on average
	enrolBurst      = 20               // requests at once from one address
	enrolShares     = 4                // all addresses together may send so many times more
	enrolTimeout    = 10 * time.Second // for handling one request
)

// EnrolRequest is sent by a machine that has no certificate yet.
type EnrolRequest struct {
	Token  string // the join token's id
	Secret []byte
	Role   pki.Role // as pki.Token.Grants returns it
	CSR    []byte   // DER
	Name   string
	Hosts  []string
}

// Enroller decides about an enrolment request. If it returns fs.ErrUnavailable, the machine is told
// to try again later or at another node. Any other error refuses the request. The error is logged,
// so it must not contain the secret.
type Enroller func(ctx context.Context, r *EnrolRequest) (*pki.Grant, error)

// enrolServer handles machines that enrol. It belongs to a mux.
type enrolServer struct {
	decide Enroller
	slots  chan struct{} // one element per request being handled; at most enrolsMax
	rate   *rate.Limiter // of all addresses

	mu     sync.Mutex
	byHost map[string]*rate.Limiter // of the addresses that rate has let through in the last seconds
}

func newEnrolServer(decide Enroller) *enrolServer {
	if decide == nil {
		return nil
	}
	return &enrolServer{decide: decide, slots: make(chan struct{}, enrolsMax),
		rate: rate.NewLimiter(enrolShares*enrolRate, enrolShares*enrolBurst), byHost: map[string]*rate.Limiter{}}
}

// allow counts a request. One that exceeds the rate of its address takes nothing from the others.
func (k *enrolServer) allow(host string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	maps.DeleteFunc(k.byHost, func(_ string, l *rate.Limiter) bool { return l.Tokens() >= enrolBurst })
	own := cmp.Or(k.byHost[host], rate.NewLimiter(enrolRate, enrolBurst))
	allowed := own.Allow() && k.rate.Allow()
	if allowed {
		k.byHost[host] = own
	}
	return allowed
}

// enrolConn is a TLS connection of a machine without a certificate.
type enrolConn struct {
	*tls.Conn
	raw net.Conn
}

// Close does not wait for a peer that reads nothing.
func (e *enrolConn) Close() error { return e.raw.Close() }

// serve reads one request and replies to it. The error is for the log.
func (k *enrolServer) serve(ctx context.Context, conn *enrolConn) error {
	ctx, cancel := context.WithTimeout(ctx, enrolTimeout)
	defer cancel()
	m := &clusterpb.EnrolRequest{}
	if err := readMessage(conn, m); err != nil { // the preamble's deadline still applies
		return fmt.Errorf("enrol: %w", err)
	}
	reply, why := k.handle(ctx, endpoint.HostOf(conn.RemoteAddr()), m)
	if err := conn.SetDeadline(time.Now().Add(preambleTimeout)); err != nil {
		return err
	}
	err := errors.Join(why, writeMessage(conn, reply), conn.CloseWrite())
	if err != nil {
		return fmt.Errorf("enrol %.64q as %.64q by join token %.64q: %w", m.GetName(), m.GetRole(), m.GetToken(), err)
	}
	return nil
}

func (k *enrolServer) handle(ctx context.Context, host string, m *clusterpb.EnrolRequest) (*clusterpb.EnrolReply, error) {
	later := &clusterpb.EnrolReply{Status: clusterpb.EnrolStatus_ENROL_STATUS_LATER}
	if !k.allow(host) {
		return later, fmt.Errorf("more than %d requests a second: %w", enrolRate, fs.ErrUnavailable)
	}
	select {
	case k.slots <- struct{}{}:
		defer func() { <-k.slots }()
	default:
		return later, fmt.Errorf("%d other requests are being handled: %w", enrolsMax, fs.ErrUnavailable)
	}
	g, err := k.decide(ctx, &EnrolRequest{Token: m.GetToken(), Secret: m.GetSecret(), Role: pki.Role(m.GetRole()),
		CSR: m.GetCsr(), Name: m.GetName(), Hosts: m.GetHosts()})
	switch {
	case errors.Is(err, fs.ErrUnavailable) || ctx.Err() != nil:
		return later, errors.Join(err, ctx.Err())
	case err != nil:
		return &clusterpb.EnrolReply{Status: clusterpb.EnrolStatus_ENROL_STATUS_REFUSED}, err
	}
	return &clusterpb.EnrolReply{Status: clusterpb.EnrolStatus_ENROL_STATUS_OK, Chain: g.Chain, Root: g.Root,
		GossipKey: g.GossipKey, IssuerCert: g.IssuerCert, IssuerKey: g.IssuerKey}, nil
}

// Enrol asks the node at addr (host:port) for a certificate for this machine. The token identifies
// the cluster: the secret is sent only after the node has proven that it belongs to that cluster.
// Enrol takes token id, role and secret from token and the rest from r. The error is
// fs.ErrPermission if the cluster refuses the request or is another one, and fs.ErrUnavailable if
// this node cannot handle the request now.
func Enrol(ctx context.Context, addr string, token pki.Token, r EnrolRequest) (*pki.Grant, error) {
	g, err := enrol(ctx, addr, token, r)
	if err != nil {
		return nil, fmt.Errorf("enrol at %s: %w", addr, unavailable(err))
	}
	return g, nil
}

func enrol(ctx context.Context, addr string, token pki.Token, r EnrolRequest) (*pki.Grant, error) {
	ctx, cancel := context.WithTimeout(ctx, ConnectTimeout+enrolTimeout+preambleTimeout)
	defer cancel()
	raw, err := endpoint.Names.Dial(ctx, &net.Dialer{Timeout: ConnectTimeout}, addr)
	if err != nil {
		return nil, err
	}
	defer endpoint.Drop(raw)
	defer context.AfterFunc(ctx, func() { endpoint.Drop(raw) })()
	conn := tls.Client(raw, pki.EnrolClient(token.Root))
	if err := clientTLSHandshake(ctx, conn); err != nil {
		return nil, err
	}
	if err := clientPreamble(conn, ProtocolEnrol); err != nil {
		return nil, err
	}
	err = writeMessage(conn, &clusterpb.EnrolRequest{Token: token.ID, Secret: token.Secret(), Role: token.Grants(),
		Csr: r.CSR, Name: r.Name, Hosts: r.Hosts})
	if err != nil {
		return nil, err
	}
	reply := &clusterpb.EnrolReply{}
	if err := readMessage(conn, reply); err != nil {
		return nil, err
	}
	switch reply.GetStatus() {
	case clusterpb.EnrolStatus_ENROL_STATUS_OK:
		return &pki.Grant{Chain: reply.GetChain(), Root: reply.GetRoot(), GossipKey: reply.GetGossipKey(),
			IssuerCert: reply.GetIssuerCert(), IssuerKey: reply.GetIssuerKey()}, nil
	case clusterpb.EnrolStatus_ENROL_STATUS_REFUSED:
		return nil, fmt.Errorf("the cluster refuses the join token: it is unknown, expired, "+
			"used up or for another role; or the name %s was removed or revoked, and you need another --name; "+
			`or the name is a gateway's: if this machine is that gateway, run "dfs machine gateway %[1]s --undo" on a `+
			`node, this command again, and then "dfs machine gateway %[1]s"; the node's log says why: %[2]w`,
			r.Name, fs.ErrPermission)
	}
	return nil, fmt.Errorf("the node cannot enrol machines now; try again later or at another node: %w", fs.ErrUnavailable)
}

// readMessage reads a length of 4 bytes and a message of at most enrolMessageMax bytes.
func readMessage(r io.Reader, m proto.Message) error {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return fmt.Errorf("read a message: %w", err)
	}
	n := binary.BigEndian.Uint32(head[:])
	if n > enrolMessageMax {
		return fmt.Errorf("a message has %d bytes, at most %d are allowed: %w", n, enrolMessageMax, fs.ErrTooLarge)
	}
	data := make([]byte, n)
	if _, err := io.ReadFull(r, data); err != nil {
		return fmt.Errorf("read a message: %w", err)
	}
	if err := proto.Unmarshal(data, m); err != nil {
		return fmt.Errorf("decode a message: %w: %w", err, fs.ErrInvalid)
	}
	return nil
}

func writeMessage(w io.Writer, m proto.Message) error {
	data, err := proto.Marshal(m)
	if err == nil && len(data) > enrolMessageMax {
		err = fs.ErrTooLarge
	}
	if err != nil {
		return fmt.Errorf("encode a message: %w", err)
	}
	_, err = w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(data))), data...))
	return err
}
