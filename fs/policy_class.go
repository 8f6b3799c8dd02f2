package fs

import (
	"cmp"
	"fmt"
	"time"
)

// Age is a time.Duration for the state machine, which must not import a package with a clock.
type Age = time.Duration

// HasClasses reports whether a policy has a setting about classes or ages. These need feature level 16.
func (p Policy) HasClasses() bool { return p.Class != "" || p.OldAfter != 0 || p.OldClass != "" }

// ClassOf returns the class for old or for new data; "": any.
func (p Policy) ClassOf(old bool) string {
	class := p.Class
	if old && p.OldAfter > 0 {
		class = cmp.Or(p.OldClass, class)
	}
	if class == PolicyAny {
		return ""
	}
	return class
}

// Resolved returns the one form that all policies with the same effect have in the record of a blob. No
// other policy may be around p.
func (p Policy) Resolved() Policy {
	if p.Placement == PolicyAny {
		p.Placement = ""
	}
	return p.withClasses(p.ClassOf(false), p.ClassOf(true))
}

func (p Policy) withClasses(ofNew, ofOld string) Policy {
	if p.Class, p.OldClass = ofNew, cmp.Or(ofOld, PolicyAny); ofOld == ofNew {
		p.OldClass = ""
	}
	return p
}

// fasterClass chooses between two wishes. Classes with other names count as faster than spinning disks.
func fasterClass(a, b string) string {
	rank := func(class string) int {
		switch class {
		case "":
			return 0
		case ClassHDD:
			return 1
		case ClassSSD:
			return 3
		}
		return 2
	}
	if cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a, b)) < 0 {
		return b
	}
	return a
}

func (p Policy) validateClasses() error {
	for _, class := range []string{p.Class, p.OldClass} {
		if class == "" || class == PolicyAny {
			continue
		}
		if err := CheckClass(class); err != nil {
			return err
		}
	}
	if p.OldAfter != 0 && p.OldAfter < time.Second {
		return fmt.Errorf("old after %v: want a second or more, such as 30d: %w", p.OldAfter, ErrInvalid)
	}
	return nil
}
