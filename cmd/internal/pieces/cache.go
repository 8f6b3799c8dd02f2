package pieces

import (
	"cmp"
	"container/list"
	"errors"

	"golang.org/x/sync/errgroup"
)

const (
	cacheBytes = 64 << 20
	// readsMax bounds the pieces that are read at once.
	readsMax = 16
)

// ErrUnreadable says that a read has failed because of its piece, so reads of others may succeed.
var ErrUnreadable = errors.New("a piece has no readable copy")

// Cache keeps the pieces that were used last. Trees that share pieces can share it. It is for one
// goroutine at a time.
type Cache struct {
	read  func(ID) ([]byte, error)
	byID  map[ID]*list.Element
	lru   list.List // of cached, the least recently used first
	bytes int
}

type cached struct {
	id ID
	*decoded
}

func (c cached) cost() int { return cap(c.content) + 4*cap(c.starts) + 256 }

// NewCache returns an empty Cache. read returns the verified content of a piece, and is called concurrently.
func NewCache(read func(ID) ([]byte, error)) *Cache {
	return &Cache{read: read, byID: map[ID]*list.Element{}}
}

func (c *Cache) has(id ID) bool { return c.byID[id] != nil }

// get returns a piece. If it has to read that, it reads some others at the same time. ErrUnreadable
// for those is no error, because they may not be needed.
func (c *Cache) get(id ID, others ...ID) (*decoded, error) {
	if e := c.byID[id]; e != nil {
		c.lru.MoveToBack(e)
		return e.Value.(cached).decoded, nil
	}
	ahead := make([]*decoded, len(others))
	var reads errgroup.Group
	for i, other := range others {
		reads.Go(func() (err error) {
			if ahead[i], err = c.load(other); errors.Is(err, ErrUnreadable) {
				return nil
			}
			return err
		})
	}
	d, err := c.load(id)
	err = cmp.Or(err, reads.Wait())
	for i, other := range others {
		c.add(other, ahead[i])
	}
	c.add(id, d)
	return d, err
}

func (c *Cache) load(id ID) (*decoded, error) {
	content, err := c.read(id)
	if err != nil {
		return nil, err
	}
	return decode(content)
}

func (c *Cache) add(id ID, d *decoded) {
	if d == nil || c.has(id) {
		return
	}
	piece := cached{id, d}
	c.byID[id] = c.lru.PushBack(piece)
	c.bytes += piece.cost()
	for c.bytes > cacheBytes {
		oldest := c.lru.Remove(c.lru.Front()).(cached)
		delete(c.byID, oldest.id)
		c.bytes -= oldest.cost()
	}
}

// child returns a child of an upper piece. It reads as many further children ahead as it has directly
// before that one. So a single lookup reads nothing in vain, and a scan soon reads readsMax at once.
func (c *Cache) child(of *decoded, i int) (*decoded, error) {
	id := of.child(i)
	var ahead []ID
	for n := 1; !c.has(id) && n < readsMax && n <= i && i+n < of.len() && c.has(of.child(i-n)); n++ {
		if next := of.child(i + n); !c.has(next) {
			ahead = append(ahead, next)
		}
	}
	return c.get(id, ahead...)
}
