package consensus

import (
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"dfs/test/must"
)

// slowLayer is a raft.StreamLayer that dials itself, over a link of 5 Mbit/s. Like a kernel, it takes
// bytes long before it delivers them.
type slowLayer struct {
	accepted chan net.Conn
	closed   chan struct{}
	close    sync.Once
	links    sync.WaitGroup
}

func (l *slowLayer) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	const piece, rate, buffer = 32 << 10, 5e6 / 8, 4 << 20
	near, in := net.Pipe()
	out, far := net.Pipe()
	queue := make(chan []byte, buffer/piece)
	l.links.Go(func() {
		defer close(queue)
		for {
			b := make([]byte, piece)
			n, err := in.Read(b)
			if err != nil {
				return
			}
			queue <- b[:n]
		}
	})
	l.links.Go(func() {
		defer out.Close()
		for b := range queue {
			time.Sleep(time.Duration(len(b)) * time.Second / rate)
			_, _ = out.Write(b)
		}
	})
	l.links.Go(func() { _, _ = io.Copy(in, out) })
	l.accepted <- far
	return near, nil
}

func (l *slowLayer) Accept() (net.Conn, error) {
	select {
	case c := <-l.accepted:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *slowLayer) Close() error   { l.close.Do(func() { close(l.closed) }); return nil }
func (l *slowLayer) Addr() net.Addr { return &net.TCPAddr{} }

func TestSlowLink_CarriesTheLargestMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link := &slowLayer{accepted: make(chan net.Conn), closed: make(chan struct{})}
		defer link.links.Wait()
		trans := NewTransport(link, nil)
		defer trans.Close()
		trans.ServeAs("b")
		to := trans.AddressOf("b", "b:1")
		go func() {
			for range 4 { // the fifth message gets no reply
				rpc := <-trans.Consumer()
				rpc.Respond(&raft.AppendEntriesResponse{Success: true}, nil)
			}
		}()
		large := &raft.AppendEntriesRequest{Term: 1, Entries: fullEntries(1 << 20)}
		limitEntries(large)
		p := must.Get(trans.AppendEntriesPipeline("b", to))
		defer p.Close()
		for range 3 {
			go func() { <-p.Consumer() }()
		}
		var futures []raft.AppendFuture
		for range 3 {
			f, err := p.AppendEntries(large, &raft.AppendEntriesResponse{})
			must.Succeed(t, err)
			futures = append(futures, f)
		}
		for _, f := range futures {
			must.Succeed(t, f.Error())
		}
		must.Succeed(t, trans.AppendEntries("b", to, large, &raft.AppendEntriesResponse{}))

		began := time.Now()
		err := trans.AppendEntries("b", to, &raft.AppendEntriesRequest{Term: 1, PrevLogEntry: 1}, &raft.AppendEntriesResponse{})
		if took := time.Since(began); err == nil || errors.Is(err, io.EOF) || took > TransportTimeout+time.Second/10 {
			t.Errorf("a small message without a reply: %v after %v", err, took)
		}
	})
}
