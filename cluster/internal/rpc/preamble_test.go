package rpc

import (
	"bytes"
	"testing"

	"dfs/fs"
)

// scriptedPeer is a connection whose peer sends fixed bytes.
type scriptedPeer struct {
	sends    *bytes.Reader
	received bytes.Buffer
}

func (c *scriptedPeer) Read(p []byte) (int, error)  { return c.sends.Read(p) }
func (c *scriptedPeer) Write(p []byte) (int, error) { return c.received.Write(p) }

// Whatever the other side sends, both halves of the handshake read at most one preamble and accept
// only a valid one. The listener replies with a valid status or not at all.
func FuzzPreamble(f *testing.F) {
	for _, s := range []string{"", "\xdfdf", "\xdfdfs\x01\x01rest", "\xdfdfs\x01\x02", "\xdfdfs\x09\x01",
		"\xdfdfs\x01\x00", "\x16\x03\x01\x02\x00\x01", "GET / HTTP/1.1\r\n"} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		dialler := &scriptedPeer{sends: bytes.NewReader(data)}
		proto, err := serverPreamble(dialler, func(p Protocol) (byte, error) {
			if p != ProtocolRaft && p != ProtocolGRPC {
				return statusProtocol, fs.ErrNotSupported
			}
			return statusOK, nil
		})
		if read := len(data) - dialler.sends.Len(); read > preambleSize {
			t.Errorf("serverPreamble has read %d bytes", read)
		}
		valid := len(data) >= preambleSize && [4]byte(data[:4]) == magic && data[4] == preambleVersion
		if (err == nil) != (valid && (Protocol(data[5]) == ProtocolRaft || Protocol(data[5]) == ProtocolGRPC)) {
			t.Errorf("serverPreamble after %q: %v, %v", data, proto, err)
		}
		if reply := dialler.received.Bytes(); len(reply) != 0 && (len(reply) != preambleSize || reply[5] > statusPlain ||
			(reply[5] == statusOK) != (err == nil)) {
			t.Errorf("serverPreamble after %q replies %q, %v", data, reply, err)
		}
		listener := &scriptedPeer{sends: bytes.NewReader(data)}
		err = clientPreamble(listener, ProtocolRaft)
		if read := len(data) - listener.sends.Len(); read > preambleSize || (err == nil) != (valid && data[5] == statusOK) {
			t.Errorf("clientPreamble with the reply %q: %v after %d bytes", data, err, read)
		}
	})
}
