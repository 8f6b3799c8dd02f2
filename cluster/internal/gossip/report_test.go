package gossip

import (
	"errors"
	"math"
	"strings"
	"testing"

	"github.com/hashicorp/memberlist"

	"dfs/fs"
)

// largestReport returns a report in which each field is as long as possible.
func largestReport() report {
	return report{directory: strings.Repeat("d", DirectoryMax), recovered: recoveredMax,
		addr: strings.Repeat("a", AddrMax), zone: strings.Repeat("z", zoneMax), version: strings.Repeat("v", versionMax),
		cluster: strings.Repeat("c", ClusterMax), expect: ExpectMax, leaving: true, nonce: math.MaxUint64,
		applied: math.MaxUint64,
		load: fs.Load{DiskTotalBytes: math.MaxUint64, DiskFreeBytes: math.MaxUint64, CPU: 1, Memory: 1,
			InFlight: math.MaxUint32, ReadOnly: true,
			MetaFreeBytes: metaFreeMaxMiB << 20, MetaFull: true},
	}
}

func TestReport_LargestFitsMemberlistsLimit(t *testing.T) {
	r := largestReport()
	r.load.DiskFreeingBytes, r.load.Degraded = 1<<44, true
	if n := len(r.encode()); n > memberlist.MetaMaxSize {
		t.Errorf("%d bytes, the limit is %d", n, memberlist.MetaMaxSize)
	}
}

func TestReport_IsDecodedAndNewFieldsAreIgnored(t *testing.T) {
	r := largestReport()
	r.load.CPU, r.load.Memory = 0.123, 0.999
	r.zone, r.load.DiskFreeingBytes, r.load.Degraded = "short", 1<<44, true
	got, err := decodeReport(append(r.encode(), "fields of a later version"...))
	if err != nil || got != r {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestReport_OfAnOlderNodeLacksTheTaggedFields(t *testing.T) {
	r := largestReport()
	r.zone, r.load.DiskFreeingBytes, r.load.Degraded = "short", 1, true
	data := r.encode()
	r.load.Degraded = false
	if got, err := decodeReport(data[:len(data)-taggedMax]); err != nil || got != r {
		t.Errorf("got %+v, %v", got, err)
	}
}

// Reports of older versions lack the last fields. These are the lengths of the missing parts, in
// bytes, if all else is as in largestReport: first only the last recovery, then also the free
// space for metadata, and the identity of the metadata directory.
const (
	missingRecovered = 5
	missingMetaFree  = missingRecovered + 2
	missingDirectory = missingMetaFree + 1 + DirectoryMax
)

func TestReport_OfAnOlderNodeLacksTheLastFields(t *testing.T) {
	want := largestReport()
	data := want.encode()
	want.recovered = 0
	if got, err := decodeReport(data[:len(data)-missingRecovered]); err != nil || got != want {
		t.Errorf("without the last recovery: got %+v, %v", got, err)
	}
	want.load.MetaFreeBytes, want.load.MetaFull = 0, false
	if got, err := decodeReport(data[:len(data)-missingMetaFree]); err != nil || got != want {
		t.Errorf("without the free space for metadata: got %+v, %v", got, err)
	}
	want.directory = ""
	if got, err := decodeReport(data[:len(data)-missingDirectory]); err != nil || got != want {
		t.Errorf("without a directory: got %+v, %v", got, err)
	}
}

func TestReport_ContainsTheFreeSpaceForMetadata(t *testing.T) {
	for _, want := range []fs.Load{{MetaFreeBytes: 7 << 20}, {MetaFreeBytes: 7 << 20, MetaFull: true}, {MetaFull: true}, {}} {
		r := report{load: want}
		if got, err := decodeReport(r.encode()); err != nil || got.load != want {
			t.Errorf("%+v became %+v, %v", want, got.load, err)
		}
	}
}

func TestReport_ClampsShares(t *testing.T) {
	for in, want := range map[float64]float64{-1: 0, 7: 1, math.Inf(1): 1, 0.0004: 0, 0.0006: 0.001} {
		r := report{load: fs.Load{CPU: in}}
		if got, err := decodeReport(r.encode()); err != nil || got.load.CPU != want {
			t.Errorf("%v: got %v, %v", in, got.load.CPU, err)
		}
	}
	r := report{load: fs.Load{CPU: math.NaN()}}
	if got, err := decodeReport(r.encode()); err != nil || got.load.CPU != 0 {
		t.Errorf("NaN: got %v, %v", got.load.CPU, err)
	}
}

func TestReport_OtherVersionsAndTruncatedOnesAreRefused(t *testing.T) {
	r := largestReport()
	good := r.encode()
	if _, err := decodeReport(append([]byte{reportVersion + 1}, good[1:]...)); !errors.Is(err, fs.ErrNotSupported) ||
		!errors.Is(err, errReport) {
		t.Errorf("newer version: %v", err)
	}
	for n := range good {
		if left := len(good) - n; left == missingRecovered || left == missingMetaFree || left == missingDirectory {
			continue // a valid report of an older version
		}
		if _, err := decodeReport(good[:n]); !errors.Is(err, errReport) {
			t.Fatalf("cut at %d: %v", n, err)
		}
	}
}

func FuzzReport_NeverPanics(f *testing.F) {
	r := largestReport()
	f.Add(r.encode())
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := decodeReport(data)
		if err != nil {
			return
		}
		again, err := decodeReport(r.encode())
		if err != nil || again != r {
			t.Errorf("%+v became %+v, %v", r, again, err)
		}
	})
}

// queuedReport is a message in memberlist's queue. It replaces the last one about the same node.
type queuedReport struct {
	node string
	report
}

func (q *queuedReport) Name() string                        { return q.node }
func (q *queuedReport) Message() []byte                     { return q.encode() }
func (*queuedReport) Invalidates(memberlist.Broadcast) bool { return false }
func (*queuedReport) Finished()                             {}

// droppedReports queues the reports of two nodes in each of 1,000 rounds, and counts those that are not sent.
func droppedReports(nonce func() uint64) (dropped int) {
	q := memberlist.TransmitLimitedQueue{NumNodes: func() int { return 2 }, RetransmitMult: 1}
	for range 2 {
		q.QueueBroadcast(&queuedReport{"a", report{nonce: nonce()}})
	}
	for range 1000 {
		q.QueueBroadcast(&queuedReport{"a", report{nonce: nonce()}})
		q.QueueBroadcast(&queuedReport{"b", report{nonce: nonce()}})
		dropped += 2 - len(q.GetBroadcasts(0, 1400))
	}
	return dropped
}

func TestMemberlist_KeepsDroppingReportsOfOneLength(t *testing.T) {
	if n := droppedReports(func() uint64 { return 1 }); n != 1000 {
		t.Errorf("memberlist has dropped %d reports, and not one in each round; newNonce may be a counter again", n)
	}
}

func TestReport_IsNotDroppedAgainAndAgain(t *testing.T) {
	if n := droppedReports(newNonce); n > 20 {
		t.Errorf("%d reports were dropped", n)
	}
}
