package machine

import (
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

func TestMarksOfTenYears_AreFewAndGiveAgesWithinTheirShare(t *testing.T) {
	const step = 3 * time.Hour
	var r record.Ages
	last := uint64(10 * 365 * 24 * time.Hour / step)
	for index := range last {
		r.Clock += step
		r.Marks = thinMarks(append(r.Marks, record.AgeMark{Index: index + 1, Clock: r.Clock}), r.Clock)
	}
	if len(r.Marks) > 700 {
		t.Errorf("%d marks", len(r.Marks))
	}
	for steps := uint64(1); steps < last; steps = steps*3/2 + 1 {
		if age := last - r.Older(time.Duration(steps)*step, 0); age < steps || age > steps+steps/markShare+1 {
			t.Errorf("the newest entry that is known to be %d steps old is %d steps old", steps, age)
		}
	}
}

func TestWrongDate_AgesDataByADayAtMost(t *testing.T) {
	const tenYears = fs.Time(10 * 365 * 24 * time.Hour)
	r := record.Ages{Clock: time.Hour, Time: 5 * tenYears}
	if ahead, behind := r.ClockAt(6*tenYears), r.ClockAt(0); ahead != 25*time.Hour || behind != time.Hour {
		t.Errorf("the clock becomes %v and %v", ahead, behind)
	}
}
