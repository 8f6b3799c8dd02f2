package gossip

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/hashicorp/memberlist"

	"dfs/cluster/internal/endpoint"
	"dfs/fs"
	"dfs/fs/wire"
)

// Maximum lengths of the strings in a report, in bytes. memberlist allows 512 bytes for a node's
// metadata; a test encodes the largest report.
const (
	AddrMax      = endpoint.HostMax + len(":65535")
	zoneMax      = fs.ZoneMax
	versionMax   = 43
	ClusterMax   = 64
	DirectoryMax = 16
	NodeIDMax    = 128 // not part of the report: memberlist sends it as the node's name
)

// reportVersion is the version of the report's format. New fields are appended, and a reader
// ignores fields that it does not know. The version changes only when that is not enough.
const reportVersion = 1

// report is what a node gossips about itself, as memberlist's metadata of the node.
type report struct {
	addr      string // host:port of RPC and Raft
	zone      string
	version   string
	cluster   string // id; empty if the node belongs to no cluster yet
	expect    uint32 // --bootstrap-expect; 0 if the node is not a candidate
	leaving   bool   // the node is shutting down
	nonce     uint64
	applied   uint64 // Raft index
	load      fs.Load
	directory string // random identity of the metadata directory; older versions send none
	// recovered tells when the cluster was recovered last (see Member), at most recoveredMax; older
	// versions send none.
	recovered uint64
}

// newNonce makes each report different, so that memberlist passes it on. The encoded length varies, too:
// memberlist's queue can mistake two messages of one length for the same, and would then drop the
// reports of one node again and again. See docs/dev/workarounds.md.
func newNonce() uint64 { return rand.Uint64() >> (7 * rand.IntN(8)) }

// permille is the resolution in which shares are sent.
const permille = 1000

var errReport = errors.New("unreadable report")

func (r *report) encode() []byte {
	c := wire.Encoder(nil)
	v := uint64(reportVersion)
	c.Uint64(&v)
	r.wire(c)
	return c.Bytes()
}

func decodeReport(data []byte) (report, error) {
	c := wire.Decoder(data)
	var v uint64
	c.Uint64(&v)
	if c.Err() == nil && v != reportVersion {
		return report{}, fmt.Errorf("%w of version %d, this build knows %d; upgrade the older node: %w",
			errReport, v, reportVersion, fs.ErrNotSupported)
	}
	var r report
	r.wire(c)
	if err := c.Err(); err != nil {
		return report{}, fmt.Errorf("%w: %w", errReport, err)
	}
	return r, nil
}

func (r *report) wire(c *wire.Coder) {
	c.String(&r.addr)
	c.String(&r.zone)
	c.String(&r.version)
	c.String(&r.cluster)
	wire.Uint(c, &r.expect)
	c.Bool(&r.leaving)
	c.Uint64(&r.nonce)
	c.Uint64(&r.applied)
	c.Uint64(&r.load.DiskTotalBytes)
	c.Uint64(&r.load.DiskFreeBytes)
	wireShare(c, &r.load.CPU)
	wireShare(c, &r.load.Memory)
	wire.Uint(c, &r.load.InFlight)
	c.Bool(&r.load.ReadOnly)
	if c.Decoding() && c.Left() == 0 {
		return // a node of an older version sends no more fields
	}
	c.String(&r.directory)
	if wireMetaFree(c, &r.load) {
		r.wireRecovered(c)
		wireFreeing(c, &r.load)
	}
}

// recoveredMax is the largest number that fits in five bytes. It is enough for the seconds of a thousand
// years.
const recoveredMax = 1<<35 - 1

func (r *report) wireRecovered(c *wire.Coder) {
	if c.Decoding() && c.Left() == 0 || !c.Decoding() && r.recovered == 0 && !hasTail(&r.load) {
		return
	}
	n := min(r.recovered, recoveredMax)
	c.Uint64(&n)
	r.recovered = n
}

// wireFreeing encodes or decodes the space that is being freed, and the tagged fields. They are missing
// if all are zero, and if the strings of the report are so long that memberlist's limit leaves no room.
func wireFreeing(c *wire.Coder, l *fs.Load) {
	fits := len(c.Bytes())+binary.MaxVarintLen64+taggedMax <= memberlist.MetaMaxSize
	if c.Decoding() && c.Left() > 0 || !c.Decoding() && hasTail(l) && fits {
		c.Uint64(&l.DiskFreeingBytes)
		wireTagged(c, l)
	}
}

// hasTail reports whether a load has a field that wireFreeing encodes.
func hasTail(l *fs.Load) bool {
	return l.DiskFreeingBytes > 0 || l.Degraded || l.Slow || len(l.Classes.List()) > 0
}

// taggedMax is the most bytes that wireTagged encodes for one flag.
const taggedMax = 4

// wireTagged encodes or decodes the end of a report, to which new fields are added.
func wireTagged(c *wire.Coder, l *fs.Load) {
	if c.Decoding() {
		c = new(*c) // the report of an older version ends here, so an error must not reach the caller
	}
	c.UseTags()
	wire.Skippable(c, 1, &l.Degraded, (*wire.Coder).Bool)
	if c.Decoding() || fitsClasses(len(c.Bytes()), &l.Classes) {
		wire.Skippable(c, 2, &l.Classes, wireClasses)
	}
	if c.Decoding() || len(c.Bytes())+2*taggedMax <= memberlist.MetaMaxSize {
		wire.Skippable(c, 3, &l.Slow, (*wire.Coder).Bool)
		wire.Skippable(c, 4, &l.NarrowLink, (*wire.Coder).Bool)
	}
	c.EndTags()
}

// fitsClasses reports whether memberlist's limit leaves room for the classes, after so many bytes.
func fitsClasses(used int, classes *fs.NodeClasses) bool {
	const tagsBytes = 4 // their tag and length, and the end of the tags
	c := wire.Encoder(nil)
	wireClasses(c, classes)
	return used+len(c.Bytes())+tagsBytes <= memberlist.MetaMaxSize
}

func wireClasses(c *wire.Coder, classes *fs.NodeClasses) {
	list := classes.List()
	wire.Slice(c, &list, func(c *wire.Coder, s *fs.ClassSpace) {
		c.String(&s.Class)
		c.Uint64(&s.TotalBytes)
		c.Uint64(&s.FreeBytes)
	})
	if c.Decoding() {
		copy(classes[:], list)
	}
}

// metaFreeMaxMiB is the largest free space for metadata that is reported. Together with MetaFull it
// fits in two bytes; memberlist's limit leaves no more.
const metaFreeMaxMiB = 1<<13 - 1

// wireMetaFree encodes or decodes the free space for metadata in MiB, with MetaFull in the lowest
// bit. The field is missing if the node does not measure the space, and in reports of older
// versions. It returns false then, and no other fields follow.
func wireMetaFree(c *wire.Coder, l *fs.Load) bool {
	if c.Decoding() && c.Left() == 0 || !c.Decoding() && l.MetaFreeBytes == 0 && !l.MetaFull {
		return false
	}
	encoded := min(l.MetaFreeBytes>>20, metaFreeMaxMiB) << 1
	if l.MetaFull {
		encoded |= 1
	}
	c.Uint64(&encoded)
	if c.Decoding() {
		l.MetaFreeBytes = min(encoded>>1, metaFreeMaxMiB) << 20
		l.MetaFull = encoded&1 != 0 || l.MetaFreeBytes == 0
	}
	return true
}

// wireShare encodes or decodes a share between 0 and 1 in thousandths. It clamps other values; NaN
// becomes 0.
func wireShare(c *wire.Coder, share *float64) {
	var n uint16
	if *share > 0 {
		n = uint16(min(*share, 1)*permille + 0.5)
	}
	wire.Uint(c, &n)
	*share = float64(min(n, permille)) / permille
}

// ExpectMax is the largest number of founders. Raft gains nothing from more voters.
const ExpectMax = 9
