package runner

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"syscall"
	"time"

	"dfs/test/sim/internal/plan"
)

const (
	// runsMax bounds the runs of one process, because a mount never unmaps its ledger.
	runsMax = 100
	// runTimeMax ends a run in which a goroutine never blocks. A run takes a fraction of a second.
	runTimeMax = 2 * time.Minute
)

// lastWords finds the line in which Go says why a process ends.
var lastWords = regexp.MustCompile(`(?m)^(panic: |fatal error: |runtime: |SIG[A-Z]+: ).*`)

// Worker runs one plan at a time, in a child process. Close must follow.
type Worker struct {
	CPU time.Duration // that its ended processes have used

	program *Program
	cmd     *exec.Cmd // nil: no process runs
	in      io.Writer
	out     *json.Decoder
	stderr  bytes.Buffer
	runs    int
	isReal  bool // the process is a realworker
}

// Worker returns a new worker.
func (p *Program) Worker() *Worker { return &Worker{program: p} }

// Run runs a plan. A panic is a failure like any other.
func (w *Worker) Run(r plan.Request) (result plan.Result) {
	if isReal := needsRealTime(r); isReal != w.isReal {
		w.Close()
		w.isReal = isReal
	}
	if w.cmd == nil {
		if err := w.start(); err != nil {
			return plan.Result{Failure: "start: " + err.Error()}
		}
	}
	process := w.cmd.Process
	defer time.AfterFunc(runTimeMax, func() { _ = process.Signal(syscall.SIGQUIT) }).Stop() // it may have ended
	err := json.NewEncoder(w.in).Encode(r)
	if err == nil {
		err = w.out.Decode(&result)
	}
	if w.runs++; err != nil || result.Failure != "" || w.runs == runsMax {
		w.Close()
	}
	if err != nil {
		result.Failure = fmt.Sprintf("panic: the simulation has died (%v): %s", err, lastWords.FindString(w.stderr.String()))
	}
	return result
}

func needsRealTime(r plan.Request) bool {
	if r.Plan == nil && r.Seed >= plan.WorkoutSeeds {
		r.Plan = plan.DrawWorkout(r.Seed)
	}
	return r.Plan != nil && plan.FindWorkout(r.Plan.Workout).IsReal
}

func (w *Worker) start() (err error) {
	path := w.program.path()
	if w.isReal {
		if path, err = w.program.realPath(); err != nil {
			return err
		}
	}
	cmd := exec.Command(path)
	w.stderr.Reset()
	cmd.Env, cmd.Stderr = append(os.Environ(), "TMPDIR="+w.program.dir, "GOMAXPROCS=1"), &w.stderr
	if w.in, err = cmd.StdinPipe(); err != nil {
		return err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	w.cmd, w.out, w.runs = cmd, json.NewDecoder(out), 0
	return nil
}

// Close ends the worker's process.
func (w *Worker) Close() {
	if w.cmd != nil {
		_ = w.cmd.Process.Kill() // it may have ended
		_ = w.cmd.Wait()         // its results say what has happened
		w.CPU += w.cmd.ProcessState.UserTime() + w.cmd.ProcessState.SystemTime()
		w.cmd = nil
	}
}

// Trace runs a plan in a new process, and also returns the transcript.
func (p *Program) Trace(of *plan.Plan) (plan.Result, string) {
	w := p.Worker()
	result := w.Run(plan.Request{Plan: of, Trace: true})
	w.Close()
	return result, w.stderr.String()
}
