package age

import (
	"time"

	"golang.org/x/sys/unix"

	"dfs/test/age/internal/team"
	"dfs/test/must"
)

// pace follows the speed of the machine. Other guests of its host can make the same work take twice the
// processor time, for a second or for an hour. The yardstick is the processor time of the team's own
// programs: they make the same system calls each day, at the moments at which dfs is measured.
type pace map[string]ownTime // by the name of the task

type ownTime struct{ standard, last time.Duration }

// note records what the program of a task has used. The standard is the first day with the full work.
func (p pace) note(task string, day int, used time.Duration) {
	t := p[task]
	if t.last = used; day <= team.KeptDays {
		t.standard = used
	}
	p[task] = t
}

// during returns by how much the machine was slower than the standard when a task last ran.
func (p pace) during(task string) float64 { return p[task].last.Seconds() / p[task].standard.Seconds() }

// today is like during, for all tasks together.
func (p pace) today() float64 {
	var sum ownTime
	for _, t := range p {
		sum.standard += t.standard
		sum.last += t.last
	}
	return sum.last.Seconds() / sum.standard.Seconds()
}

// scaled returns the seconds that some of today's work would have taken at the standard speed.
func (p pace) scaled(d time.Duration) float64 { return d.Seconds() / p.today() }

// commandsCPU returns the processor time of all programs that the test has run to their end.
func commandsCPU() time.Duration {
	var u unix.Rusage
	must.Do(unix.Getrusage(unix.RUSAGE_CHILDREN, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
