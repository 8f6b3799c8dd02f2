// Package vfstest lets tests outside of fs replace the process of a mount.
package vfstest

import (
	"reflect"

	"dfs/fs/internal/ledger"
	"dfs/fs/vfs"
	"dfs/fs/vfs/cache"
	"dfs/fs/vfs/client"
	"dfs/fs/vfs/session"
)

// Predecessor reads the ledger of a mount that has left or died. The ledger owns fd afterwards.
func Predecessor(fd int) (*vfs.Predecessor, error) {
	l, err := ledger.Open(fd)
	if err != nil {
		return nil, err
	}
	return vfs.LoadPredecessor(l)
}

// Cache returns the metadata cache of a mount, which package vfs does not export.
func Cache(f *vfs.FS) *cache.Cache { return field[cache.Cache](f, cacheField) }

// Pins returns the pins of a mount.
func Pins(f *vfs.FS) *session.Pins { return field[client.Client](f, clientField).Pins }

var (
	cacheField, _  = reflect.TypeFor[vfs.FS]().FieldByName("cache")
	clientField, _ = reflect.TypeFor[vfs.FS]().FieldByName("client")
)

func field[T cache.Cache | client.Client](f *vfs.FS, which reflect.StructField) *T {
	if which.Type != reflect.TypeFor[*T]() {
		panic("the fields of vfs.FS have changed; adapt package vfstest")
	}
	return (*T)(reflect.ValueOf(f).Elem().FieldByIndex(which.Index).UnsafePointer())
}
