// Package pieces stores a sorted map as a tree of small pieces, each named by a keyed hash of its content.
//
// The keys decide where a piece ends. So two maps that differ in a few records differ in a few pieces,
// and share all others, whatever their history. A leaf has records of the map. A piece above it has the
// first key and the ID of each child. A node cuts its metadata into leaves and sends those that a place of
// backups lacks (Send). "dfs backup" receives them, adds the upper pieces (Builder), and reads the map later
// without loading it (Tree). The model is the prolly tree of Dolt.
//
// Caveat: the format of a piece is stored, and must not change. A change of the rules for cutting breaks
// nothing, but the next backup then shares no piece with earlier ones.
package pieces
