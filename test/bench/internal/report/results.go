// Package report keeps the raw results of a benchmark, and makes tables and a plot of them.
//
// [Results] has the value of every round. It is stored as JSON, so that tables and plot can be made
// again, also from several runs. Everything that is shown is a median of the rounds, or a ratio of two.
//
// Caveat: figures of different runs can be compared only if the machine was equally idle.
package report

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"

	"dfs/test/bench/internal/workload"
)

// Results are the results of a run.
type Results struct {
	Settings []*Setting
	LeftOut  []string // what could not run, and why
}

// Setting has the results for one arrangement of machines.
type Setting struct {
	Name, Title string
	Machine     string
	Options     workload.Options
	Systems     []string // the first one is compared with the others
	Rows        []*Row
	Failures    []string
}

// Row is one figure for all systems.
type Row struct {
	Name, Unit    string
	LowerIsBetter bool                 `json:",omitempty"`
	Rounds        map[string][]float64 // by system; without the rounds that have failed
}

// Add records the figures of a system in one round.
func (s *Setting) Add(system string, figures []workload.Figure) {
	for _, f := range figures {
		row := s.row(f.Name, f.Unit, f.LowerIsBetter)
		row.Rounds[system] = append(row.Rounds[system], f.Value)
	}
}

// row returns a row, which it appends if it is new.
func (s *Setting) row(name, unit string, lowerIsBetter bool) *Row {
	for _, row := range s.Rows {
		if row.Name == name && row.Unit == unit {
			return row
		}
	}
	row := &Row{Name: name, Unit: unit, LowerIsBetter: lowerIsBetter, Rounds: map[string][]float64{}}
	s.Rows = append(s.Rows, row)
	return row
}

// median returns the median of a system's rounds; false: it has none.
func (r *Row) median(system string) (float64, bool) {
	values := slices.Sorted(slices.Values(r.Rounds[system]))
	if len(values) == 0 {
		return 0, false
	}
	return medianOf(values), true
}

func (r *Row) label() string {
	label := r.Name
	if r.Unit != "" {
		label += ", " + r.Unit
	}
	if r.LowerIsBetter {
		label += " (less is better)"
	}
	return label
}

func (r *Results) setting(name string) *Setting {
	for _, s := range r.Settings {
		if s.Name == name {
			return s
		}
	}
	return nil
}

// Save writes the results to a file.
func (r *Results) Save(path string) error {
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(bytes.ReplaceAll(data, []byte(`{"Name":`), []byte("\n"+`{"Name":`)), '\n'), 0o644)
}

// Load reads and merges files that Save has written. If several have a figure for the same system, the
// last one counts.
func Load(paths ...string) (*Results, error) {
	all := &Results{}
	for _, path := range paths {
		data, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		var r Results
		if err := json.Unmarshal(data, &r); err != nil {
			return nil, fmt.Errorf("read the results in %s: %w", path, err)
		}
		all.LeftOut = appendNew(all.LeftOut, r.LeftOut)
		for _, s := range r.Settings {
			if len(s.Systems) == 0 {
				return nil, fmt.Errorf("read the results in %s: the setting %q has no systems", path, s.Name)
			}
			if earlier := all.setting(s.Name); earlier != nil {
				earlier.merge(s)
			} else {
				all.Settings = append(all.Settings, s)
			}
		}
	}
	return all, nil
}

func (s *Setting) merge(later *Setting) {
	s.Systems, s.Failures = appendNew(s.Systems, later.Systems), appendNew(s.Failures, later.Failures)
	for _, row := range later.Rows {
		maps.Copy(s.row(row.Name, row.Unit, row.LowerIsBetter).Rounds, row.Rounds)
	}
}

func appendNew(list, more []string) []string {
	for _, s := range more {
		if !slices.Contains(list, s) {
			list = append(list, s)
		}
	}
	return list
}
