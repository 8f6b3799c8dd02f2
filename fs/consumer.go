package fs

import "cmp"

// UnknownUID is an id that no user has.
const UnknownUID = 1<<32 - 1

// Bounds of the load that sessions report.
const (
	ConsumersMax       = 16  // in one Keepalive; the last one may be the sum of the rest
	ConsumersListedMax = 512 // in one Status
)

// ConsumerLoad is what a consumer has done each second, over the last seconds.
type ConsumerLoad struct {
	Consumer
	Session       SessionID // the leader sets it
	Calls         float64
	Read, Written float64 // bytes of file data
}

// Heavier orders loads for a listing, the largest first. 64 KiB count as one call.
func Heavier(a, b ConsumerLoad) int {
	weight := func(l ConsumerLoad) float64 { return l.Calls + (l.Read+l.Written)/(64<<10) }
	return cmp.Or(cmp.Compare(weight(b), weight(a)), cmp.Compare(a.Session, b.Session), cmp.Compare(a.UID, b.UID),
		cmp.Compare(a.Program, b.Program), cmp.Compare(a.Account, b.Account))
}

// LoadReport is the load that a session tells the leader.
type LoadReport struct{ Consumers []ConsumerLoad }
