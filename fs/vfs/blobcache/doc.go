// Package blobcache keeps parts of blobs in memory that a mount has read, and guesses what it will
// read next.
//
// The unit is a [Part]: a run of bytes of one blob that were fetched by one call. Readers that
// want the same bytes wait for the same Part. The least recently used parts are evicted first.
// Blobs never change and their ids are never used again, so nothing in the cache becomes out of
// date.
package blobcache
