package badgerstore

import (
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/dgraph-io/badger/v4"

	"dfs/fs"
)

// catchFaults runs read, which accesses memory-mapped files. The kernel reports a bad sector or a
// truncated file as a memory fault. catchFaults returns ErrCorrupt then, instead of letting the
// process crash.
func catchFaults(read func() error) (err error) {
	old := debug.SetPanicOnFault(true)
	defer debug.SetPanicOnFault(old)
	defer func() {
		if p := recover(); p != nil {
			if err = faultError(p); err == nil {
				panic(p) // not a memory fault, but a bug
			}
		}
	}()
	return read()
}

// catchDamage runs read, which uses the index. Badger panics at a bad sector, and if the lengths in a
// table's block are damaged. Then the store fails. The panic goes on if damage does not explain it.
func (s *Store) catchDamage(read func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = s.verifyTables()
			if err == nil {
				panic(p)
			}
		}
	}()
	return read()
}

// view is Badger's View under catchDamage.
func (s *Store) view(read func(*badger.Txn) error) error {
	return s.catchDamage(func() error { return s.db.View(read) })
}

// faultError returns the error for a recovered memory fault, and nil for any other panic.
func faultError(p any) error {
	fault, ok := p.(interface{ Addr() uintptr })
	if !ok {
		return nil
	}
	return fmt.Errorf("reading a mapped file caused a memory fault at address %x: %w", fault.Addr(), fs.ErrCorrupt)
}

// withValue calls use with the value of an item. The value is in Badger's memory: use must not keep
// it.
//
// Badger reads the start of a record, and trusts the lengths in it, while it holds the lock of the
// file. If that causes a fault or a panic, Badger never releases the lock. Then the store fails,
// and Close does not close Badger, because it would wait for the lock forever.
func (s *Store) withValue(item *badger.Item, use func([]byte) error) error {
	if s.suspects.Has(item) {
		return fmt.Errorf("reading the record has stopped the store before: %w", fs.ErrCorrupt)
	}
	reached := false
	return catchFaults(func() (err error) {
		defer func() {
			if reached {
				return
			}
			if p := recover(); p != nil {
				err = panicError(p)
				s.leak(item, err)
			}
		}()
		return item.Value(func(v []byte) error {
			reached = true
			if len(v) == 0 && s.leaked.Load() { // Badger has only logged it
				s.leak(item, fmt.Errorf("a record has damaged lengths: %w", fs.ErrCorrupt))
			}
			defer s.maps.Touched(v)
			return use(v)
		})
	})
}

// panicError converts a panic that Badger caused by reading a record.
func panicError(p any) error {
	if err := faultError(p); err != nil {
		return err
	}
	if err, ok := p.(runtime.Error); ok {
		return fmt.Errorf("the record is damaged (%w): %w", err, fs.ErrCorrupt)
	}
	panic(p)
}

// leak fails the store, because Badger has kept a lock when it read item. It lists the item first,
// since the process ends after the failure.
func (s *Store) leak(item *badger.Item, cause error) {
	s.leaked.Store(true)
	s.failure.set(errors.Join(cause, s.suspects.Add(item)))
}
