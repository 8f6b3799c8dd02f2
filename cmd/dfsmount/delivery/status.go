package delivery

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/printable"
	"dfs/cmd/internal/rescue"
)

const (
	// besideReported is how long the status file, and so dfs doctor, tells of files beside their
	// names.
	besideReported = 24 * time.Hour
	// dirsNamedMax is how many directories a line of the status file names.
	dirsNamedMax = 3
)

// status is what the status file says. Every user may read that, so it has no names of files.
type status struct {
	mu                sync.Mutex
	waiting, failed   []string // directories of users
	isReadOnly        bool     // that is why they have failed
	delivered, beside int      // files
	lastBeside        time.Time
}

func (s *status) setTasks(tasks []*task) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiting, s.failed, s.isReadOnly = nil, nil, false
	for _, t := range tasks {
		switch {
		case t.isDone:
		case t.problem == nil:
			s.waiting = append(s.waiting, t.path)
		default:
			s.failed = append(s.failed, t.path)
			s.isReadOnly = errors.Is(t.problem, errReadOnly)
		}
	}
}

func (s *status) count(r rescue.Report) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.delivered++
	if r.To != r.Path {
		s.beside++
		s.lastBeside = time.Now()
	}
}

// Status returns lines for the status file; none if the mount has found no saved files.
func (d *Deliverer) Status() (text string) {
	s := &d.status
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.waiting) > 0 {
		text += "delivering: the saved files in " + nameSome(s.waiting) + "\n"
	}
	if s.delivered > 0 {
		text += "delivered: " + printable.Plural(s.delivered, "saved file") + "\n"
	}
	if s.beside > 0 && time.Since(s.lastBeside) < besideReported {
		text += diagnosis.BesidePrefix + printable.Plural(s.beside, "saved file") +
			" as NAME.rescued-TIME; the log of the mount names each\n"
	}
	if len(s.failed) > 0 {
		why := "the log of the mount says why"
		if s.isReadOnly {
			why = errReadOnly.Error()
		}
		text += diagnosis.UndeliveredPrefix + "the saved files in " + nameSome(s.failed) + "; " + why + "\n"
	}
	return text
}

func nameSome(dirs []string) string {
	if len(dirs) <= dirsNamedMax {
		return strings.Join(dirs, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(dirs[:dirsNamedMax], ", "), len(dirs)-dirsNamedMax)
}
