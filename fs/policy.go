package fs

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Policy says how the data of all files below a directory is stored. A setting that is empty is
// inherited from the policy of the directory around it, and in the end from the cluster.
type Policy struct {
	Replicas  int    // copies of each blob, 1 … PolicyReplicasMax; 0: inherited
	Code      string // of old data: an erasure code such as "4+2", or PolicyOff
	Placement string // the zones that may have the copies, see ParsePlacement, or PolicyAny
	Compress  string // whether the nodes compress it on their disks: PolicyOn or PolicyOff
	// Class is the class of the disks for the data, or PolicyAny. It is a wish: replicas and zones come first.
	Class string `json:",omitempty"`
	// OldAfter is the age at which data is old. Old data has OldClass, if that is set, and only old data is
	// coded. 0: data does not get old, and the nodes decide when it is coded.
	OldAfter time.Duration `json:",omitempty"`
	OldClass string        `json:",omitempty"`
}

const (
	PolicyOn  = "on"
	PolicyOff = "off" // Policy.Code: no erasure code
	PolicyAny = "any" // all zones, or all classes of disks

	PolicyReplicasMax = 5
	placementMax      = 255 // bytes
)

// IsZero reports whether a policy sets nothing.
func (p Policy) IsZero() bool { return p == Policy{} }

// Over returns p with the settings of outer in place of those that p does not have.
func (p Policy) Over(outer Policy) Policy {
	return Policy{cmp.Or(p.Replicas, outer.Replicas), cmp.Or(p.Code, outer.Code),
		cmp.Or(p.Placement, outer.Placement), cmp.Or(p.Compress, outer.Compress),
		cmp.Or(p.Class, outer.Class), cmp.Or(p.OldAfter, outer.OldAfter), cmp.Or(p.OldClass, outer.OldClass)}
}

// Zones returns the zones that may have the copies; nil: all of them.
func (p Policy) Zones() []string {
	if p.Placement == "" || p.Placement == PolicyAny {
		return nil
	}
	return strings.Split(p.Placement, ",")
}

// ParsePlacement returns the value of Policy.Placement for a list of zones that is separated by
// commas.
func ParsePlacement(list string) (string, error) {
	zones := strings.Split(list, ",")
	slices.Sort(zones)
	zones = slices.Compact(zones)
	s := strings.Join(zones, ",")
	if len(s) > placementMax {
		return "", fmt.Errorf("placement %q: want at most %d bytes: %w", list, placementMax, ErrInvalid)
	}
	if s != PolicyAny && slices.Contains(zones, PolicyAny) || slices.Contains(zones, "") {
		return "", fmt.Errorf("placement %q: want zones, separated by commas, or %s: %w", list, PolicyAny, ErrInvalid)
	}
	return s, nil
}

// ParseCode returns how many data and parity blobs an erasure code such as "4+2" has. Both are 0 if s is
// PolicyOff or empty.
func ParseCode(s string) (data, parity int, err error) {
	if s == PolicyOff || s == "" {
		return 0, 0, nil
	}
	_, err = fmt.Sscanf(s, "%d+%d", &data, &parity)
	if err != nil || s != fmt.Sprintf("%d+%d", data, parity) || data < 2 || parity < 1 || data+parity > StripeMax {
		return 0, 0, fmt.Errorf("code %q: want data and parity blobs, such as 4+2, "+
			"with at least 2+1 and at most %d in all, or %s: %w", s, StripeMax, PolicyOff, ErrInvalid)
	}
	return data, parity, nil
}

// Validate checks the settings that p has.
func (p Policy) Validate() error {
	if p.Replicas < 0 || p.Replicas > PolicyReplicasMax {
		return fmt.Errorf("%d replicas: want 1 to %d: %w", p.Replicas, PolicyReplicasMax, ErrInvalid)
	}
	if _, _, err := ParseCode(p.Code); err != nil {
		return err
	}
	if p.Compress != "" && p.Compress != PolicyOn && p.Compress != PolicyOff {
		return fmt.Errorf("compression %q: want %s or %s: %w", p.Compress, PolicyOn, PolicyOff, ErrInvalid)
	}
	if err := p.validateClasses(); err != nil || p.Placement == "" {
		return err
	}
	normal, err := ParsePlacement(p.Placement)
	if err == nil && normal != p.Placement {
		err = fmt.Errorf("placement %q: want the zones in order: %w", p.Placement, ErrInvalid)
	}
	return err
}

// Join returns the policy for a blob with data of files that have the policies p and q: as many
// replicas as either of them wants, no erasure code unless both want the same, only zones that one of
// them names, compression if one of them wants it and none forbids it, and the faster class for the
// longer time. replicas is the number that the cluster wants without a policy.
//
// The order does not matter, and joining the same policy again changes nothing.
func (p Policy) Join(q Policy, replicas int) Policy {
	if p == q {
		return p
	}
	j := p
	if cmp.Or(cmp.Compare(cmp.Or(q.Replicas, replicas), cmp.Or(p.Replicas, replicas)), cmp.Compare(q.Replicas, p.Replicas)) > 0 {
		j.Replicas = q.Replicas
	}
	switch {
	case p.Code == q.Code:
	case p.Code == PolicyOff || q.Code == PolicyOff:
		j.Code = PolicyOff
	default:
		j.Code = ""
	}
	if j.Compress = cmp.Or(p.Compress, q.Compress); q.Compress == PolicyOff {
		j.Compress = PolicyOff
	}
	zones := slices.Concat(p.Zones(), q.Zones())
	slices.Sort(zones)
	j.Placement = strings.Join(slices.Compact(zones), ",")
	j.OldAfter = max(p.OldAfter, q.OldAfter)
	return j.withClasses(fasterClass(p.ClassOf(false), q.ClassOf(false)), fasterClass(p.ClassOf(true), q.ClassOf(true)))
}
