package doctor

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/diagnosis/kind"
	"dfs/fs"
	"dfs/fs/fusefs"
)

// mountReport is what the status file of a mount on this machine says.
type mountReport struct {
	limits []string // what the kernel lacks, or the mount without root
	lost   string   // which unsynced changes are lost, if any
	rescue string   // where the last rescue has saved files, if any
	pid    string
	waits  string // for what its calls wait, and since when, if they do
	// certificate is the problem with certificates that keeps the mount from the cluster, if any.
	certificate string
	undelivered string // the saved work that it cannot deliver, if any
}

// readMountReports returns the reports of the mounts that respond, by their directories.
func readMountReports(dirs []string) map[string]mountReport {
	var mu sync.Mutex
	read := map[string]string{}
	probeMounts(dirs, func(dir string) error {
		text, err := os.ReadFile(filepath.Join(dir, fs.StatusDir, "status"))
		mu.Lock()
		defer mu.Unlock()
		read[dir] = string(text)
		return err
	})
	mu.Lock() // a mount that hangs may still respond
	defer mu.Unlock()
	reports := map[string]mountReport{}
	for dir, text := range read {
		reports[dir] = parseMountReport(text)
	}
	return reports
}

func parseMountReport(text string) (r mountReport) {
	for line := range strings.SplitSeq(text, "\n") {
		if limit, ok := strings.CutPrefix(line, fusefs.LimitPrefix); ok {
			r.limits = append(r.limits, limit)
		} else if lost, ok := strings.CutPrefix(line, fusefs.LostPrefix); ok {
			r.lost = lost
		} else if rescue, ok := strings.CutPrefix(line, fusefs.RescuePrefix); ok {
			r.rescue = rescue
		} else if undelivered, ok := strings.CutPrefix(line, diagnosis.UndeliveredPrefix); ok {
			r.undelivered = undelivered
		} else if pid, ok := strings.CutPrefix(line, "process: "); ok {
			r.pid = pid
		} else if problem, ok := strings.CutPrefix(line, "certificate: "+diagnosis.CertificateProblem); ok {
			r.certificate = problem
		} else if outage, ok := strings.CutPrefix(line, "cluster: "+fusefs.WaitsPrefix); ok {
			r.waits = outage[:max(0, strings.LastIndex(outage, "; "))] // without the advice to run this command
		}
	}
	return r
}

// nameLosses adds to the findings about lost changes what the mounts on this machine know.
func nameLosses(x *examination, list []diagnosis.Finding) []diagnosis.Finding {
	if x.Status == nil {
		return list
	}
	for _, s := range x.Status.Sessions {
		if r := x.Reports[s.Mount.Path]; r.lost != "" && r.pid == fmt.Sprint(s.Mount.PID) {
			named := diagnosis.LossFinding(&s, r.lost, r.rescue)
			isSame := func(f diagnosis.Finding) bool { return f.Name == named.Name && f.Subject == named.Subject }
			if i := slices.IndexFunc(list, isSame); i >= 0 {
				list[i] = named
			}
		}
	}
	return list
}

// certificateFindings returns a finding for each mount of this machine that has a problem with certificates.
func certificateFindings(x *examination) (list []diagnosis.Finding) {
	for _, dir := range slices.Sorted(maps.Keys(x.Reports)) {
		if problem := x.Reports[dir].certificate; problem != "" {
			list = append(list, diagnosis.NewFinding(kind.MountCertificate, "",
				fmt.Sprintf("the mount at %s cannot use its cluster: %s", dir, problem),
				"do as this says; the mount then goes on by itself"))
		}
	}
	return list
}

// savedFileFindings returns findings for the mounts of this machine that cannot deliver saved work.
func savedFileFindings(x *examination) (list []diagnosis.Finding) {
	for _, dir := range slices.Sorted(maps.Keys(x.Reports)) {
		r := x.Reports[dir]
		if r.undelivered != "" {
			list = append(list, diagnosis.NewFinding(kind.MountSavedFiles, "",
				fmt.Sprintf("the mount at %s has not delivered %s", dir, r.undelivered),
				"remove the cause, and the mount tries again by itself; or put the files back by hand, "+
					"with dfs rescue or as README.txt there says, and remove that directory"))
		}
	}
	return list
}

// waitingFindings returns a finding for each mount of this machine on which calls wait.
func waitingFindings(x *examination) (list []diagnosis.Finding) {
	for _, dir := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(x.Machine.Mounts, x.Machine.Hung)))) {
		if waits := x.Reports[dir].waits; waits != "" {
			list = append(list, diagnosis.NewFinding(kind.MountHangs, "", fmt.Sprintf("the mount at %s waits: %s", dir, waits),
				"check the network and the nodes; the mount then goes on by itself, and waiting programs can be killed"))
		} else if slices.Contains(x.Machine.Hung, dir) {
			list = append(list, diagnosis.NewFinding(kind.MountHangs, "", fmt.Sprintf("the mount at %s does not answer", dir),
				"its cluster does not answer, or is very slow; see the mount's log, or cat "+dir+"/.dfs/status"))
		}
	}
	return list
}

// limitNotes lists what the mounts of this machine lack. These are notes and not findings: the
// mounts work, and often nobody can change the kernel.
func limitNotes(x *examination) string {
	if x.Machine == nil {
		return ""
	}
	var text strings.Builder
	said := map[string]bool{}
	for _, dir := range x.Machine.Mounts {
		for _, limit := range x.Reports[dir].limits {
			if !said[limit] {
				output.Printf(&text, "note about %s: %s\n", dir, limit)
			}
			said[limit] = true
		}
	}
	return text.String()
}
