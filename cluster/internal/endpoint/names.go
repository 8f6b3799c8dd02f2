package endpoint

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"time"
)

const (
	// lookupTimeout limits one lookup. The system's resolver waits 5 s for each silent name server,
	// of up to three, and for each search domain; see resolv.conf(5).
	lookupTimeout = time.Minute
	// freshWait is how long after the start of a lookup callers prefer its result to the last answer.
	freshWait = 250 * time.Millisecond
	// namesMax limits the names whose answers a Resolver keeps.
	namesMax = 4096
)

// Names is the Resolver for all connections of this process.
var Names = &Resolver{Ask: AskNameServers}

// Resolver looks up host names, and works while name servers are slow or down. A lookup goes on
// when its caller gives up, so a later caller gets the answer. Meanwhile, and after a failure, callers
// get the last answer. An old address does no harm: a connection checks which node it has reached.
//
// All methods may be called from any goroutine. A lookup's goroutine ends within lookupTimeout.
type Resolver struct {
	Ask func(ctx context.Context, host string) ([]netip.Addr, error)

	mu    sync.Mutex
	names map[string]*lookup // the newest lookup of each name
}

// lookup is one call of Resolver.Ask.
type lookup struct {
	began time.Time
	last  []netip.Addr // the answer from before
	done  chan struct{}
	ips   []netip.Addr // valid after done, like err
	err   error
}

// Lookup returns at least one address of a host, which may be an IP address itself. The caller must
// not change the result. The error is a *net.DNSError.
func (r *Resolver) Lookup(ctx context.Context, host string) ([]netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip.Unmap()}, nil
	}
	l := r.start(host)
	var slow <-chan time.Time
	if l.last != nil {
		slow = time.After(time.Until(l.began.Add(freshWait)))
	}
	select {
	case <-l.done:
		return l.ips, l.err
	case <-slow:
	case <-ctx.Done():
	}
	if l.last != nil {
		return l.last, nil
	}
	return nil, &net.DNSError{Name: host, Err: "no name server has answered yet", UnwrapErr: ctx.Err(), IsTimeout: true}
}

// Answer is the result of a Lookup.
type Answer struct {
	IPs []netip.Addr
	Err error
}

// LookupAll looks up the hosts of some HOST:PORTs at the same time. Each channel gets one Answer.
func (r *Resolver) LookupAll(ctx context.Context, addrs []string) []<-chan Answer {
	var answers []<-chan Answer
	for _, addr := range addrs {
		answer := make(chan Answer, 1)
		answers = append(answers, answer)
		go func() { answer <- r.answer(ctx, addr) }()
	}
	return answers
}

// AwaitAny starts to look up the hosts of some HOST:PORTs. It returns when one of them has an
// address, all lookups have failed, or ctx has ended.
func (r *Resolver) AwaitAny(ctx context.Context, addrs []string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var lookups sync.WaitGroup
	for _, addr := range addrs {
		lookups.Go(func() {
			if r.answer(ctx, addr).Err == nil {
				cancel()
			}
		})
	}
	lookups.Wait()
}

func (r *Resolver) answer(ctx context.Context, addr string) (a Answer) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return Answer{Err: err}
	}
	a.IPs, a.Err = r.Lookup(ctx, host)
	return a
}

// start returns the running lookup of a name, and starts one if there is none.
func (r *Resolver) start(host string) *lookup {
	r.mu.Lock()
	defer r.mu.Unlock()
	l := &lookup{began: time.Now(), done: make(chan struct{})}
	if before := r.names[host]; before != nil {
		select {
		case <-before.done:
			l.last = before.ips
		default:
			return before
		}
	} else if r.names == nil || len(r.names) >= namesMax {
		r.names = map[string]*lookup{}
	}
	r.names[host] = l
	go r.run(l, host)
	return l
}

func (r *Resolver) run(l *lookup, host string) {
	defer close(l.done)
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	ips, err := r.Ask(ctx, host)
	if err == nil {
		for _, ip := range ips {
			l.ips = append(l.ips, ip.Unmap())
		}
		return
	}
	if e, ok := errors.AsType[*net.DNSError](err); l.last == nil || ok && e.IsNotFound {
		l.err = err
	} else {
		l.ips = l.last
	}
}
