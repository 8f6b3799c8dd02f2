package lease

import "hash/maphash"

// stateHash identifies a state of a model. It covers everything that influences later steps, so
// equal hashes mean equal states.
type stateHash uint64

var hashSeed = maphash.MakeSeed()

// mix adds values without pointers to h, in order.
func mix[T comparable](h *stateHash, values ...T) {
	*h = stateHash(maphash.Comparable(hashSeed, uint64(*h)+uint64(len(values))))
	for _, v := range values {
		*h = stateHash(maphash.Comparable(hashSeed, uint64(*h)+maphash.Comparable(hashSeed, v)))
	}
}

func mixOne[T comparable](h *stateHash, v T)     { mix(h, v) }
func mixSlice[T comparable](h *stateHash, s []T) { mix(h, s...) }

func mixPointer[T comparable](h *stateHash, p *T) {
	if mix(h, p != nil); p != nil {
		mix(h, *p)
	}
}

// mixMap adds the entries of m to h. Their order does not matter.
func mixMap[K comparable, V any](h *stateHash, m map[K]V, mixValue func(*stateHash, V)) {
	before, sum := *h, stateHash(0)
	for k, v := range m {
		mix(h, k)
		mixValue(h, v)
		sum, *h = sum+*h, before
	}
	mix(h, sum)
}

func (w *world) hash() stateHash {
	h := new(stateHash)
	mix(h, [...]int{w.value, w.version, w.ghost, w.term, w.crash, w.lapse, w.spare, w.turns})
	mix(h, w.secret)
	mixMap(h, w.ended, mixOne)
	mixMap(h, w.done, mixOne)
	for _, m := range w.mounts {
		mix(h, [...]int{int(m.now), m.term, m.cached, m.known, m.next, m.txs, m.leases})
		mix(h, [...]bool{m.dirty, m.gone, m.use != nil, m.call != nil, m.pass, m.again})
		mix(h, m.script...)
		mixMap(h, m.seen, mixOne)
		mixPointer(h, m.page)
		mixPointer(h, m.fill)
		mixHolder(h, m.holder)
	}
	for _, c := range w.rpcs {
		flat := *c
		flat.mount, flat.asked = nil, nil // the id names the mount
		mix(h, flat)
		mixPointer(h, c.asked)
	}
	mixMap(h, w.up, mixSlice)
	mixMap(h, w.down, mixSlice)
	mixTable(h, w.table)
	return *h
}

func mixHolder(h *stateHash, o *Holder) {
	mix(h, [...]uint64{uint64(o.validUntil), uint64(o.Until()), uint64(o.inFlight), uint64(o.attachment), o.term})
	mixMap(h, o.lastRevoked, mixOne)
	mixMap(h, o.leases, func(h *stateHash, l *lease) {
		uncounted := *l
		uncounted.revocations = 0
		mix(h, uncounted)
	})
}

func mixTable(h *stateHash, t *Table) {
	mix(h, t.seq)
	mix(h, t.dropped...)
	mix(h, t.unserved...)
	mixMap(h, t.unreclaimed, mixOne)
	mixMap(h, t.inodes, func(h *stateHash, i *inode) {
		mix(h, i.holders...)
		for _, r := range i.queue {
			mix(h, *r)
		}
		for _, r := range i.changes {
			mix(h, *r)
		}
	})
}
