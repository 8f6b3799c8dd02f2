package workload

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"syscall"
	"time"
)

// DfsBench returns a group of the workloads of "dfs bench", which uses one mount. program is what the
// group needs on the PATH.
func DfsBench(group, program string) Workload {
	return Workload{Name: group, Program: program, run: func(j *job, ctx context.Context) error {
		out, err := output(ctx, j.DfsProgram, "bench", j.path(0, ""), "--json", "--only", group, "--time", j.Duration.String(),
			"--files", fmt.Sprint(j.Files), "--size", fmt.Sprint(j.LargeMiB, "MiB"))
		for lines := json.NewDecoder(bytes.NewReader(out)); err == nil && lines.More(); {
			var result struct {
				Name, Unit string
				Rate       float64
			}
			err = lines.Decode(&result)
			j.report(group+": "+result.Name, result.Rate, result.Unit)
		}
		return err
	}}
}

// Fio lets fio write a large file with checksums, and read and verify it through a fresh mount.
var Fio = Workload{Name: "fio", Program: "fio", run: (*job).fio}

func (j *job) fio(ctx context.Context) error {
	written, err := j.runFio(ctx, "--rw=write", "--bs=1m", "--do_verify=0", "--end_fsync=1", "--fallocate=none")
	if err != nil {
		return err
	}
	j.report("fio: write in order, fsync", written.Write.BytesPerSecond/mib, "MiB/s")
	read, err := j.runColdFio(ctx, "--rw=read", "--bs=1m")
	if err != nil {
		return err
	}
	j.report("fio: read in order, fresh mount", read.Read.BytesPerSecond/mib, "MiB/s")
	// The threads together read a sixteenth of the blocks, so that few of them are read twice.
	read, err = j.runColdFio(ctx, "--rw=randread", "--bs=4k", "--numjobs=16", fmt.Sprint("--io_size=", j.LargeMiB*mib/256),
		fmt.Sprintf("--runtime=%dms", max(j.Duration.Milliseconds(), 1)))
	j.report("fio: read 4 KiB at random, 16 threads, fresh mount", read.Read.IOPS, "ops/s")
	return err
}

// fioJob is a part of fio's output in JSON.
type fioJob struct {
	Read, Write struct {
		BytesPerSecond float64 `json:"bw_bytes"`
		IOPS           float64
	}
}

func (j *job) runColdFio(ctx context.Context, args ...string) (fioJob, error) {
	if err := j.Settle(ctx); err != nil {
		return fioJob{}, err
	}
	if err := j.Refresh(ctx, 0); err != nil {
		return fioJob{}, err
	}
	return j.runFio(ctx, append(args, "--readonly", "--allow_file_create=0")...)
}

func (j *job) runFio(ctx context.Context, args ...string) (fioJob, error) {
	out, err := output(ctx, "fio", append([]string{"--name=large", "--directory=" + j.path(0, ""), "--filename=" + sharedFile,
		fmt.Sprint("--size=", j.LargeMiB*mib), "--ioengine=psync", "--thread", "--group_reporting", "--output-format=json",
		"--verify=crc32c", "--verify_interval=4k", "--verify_fatal=1", "--verify_state_save=0"}, args...)...)
	if err != nil {
		return fioJob{}, err
	}
	var result struct{ Jobs [1]fioJob }
	if err := json.Unmarshal(out[max(0, bytes.IndexByte(out, '{')):], &result); err != nil { // notes may come first
		return fioJob{}, fmt.Errorf("read the output of fio: %w", err)
	}
	return result.Jobs[0], nil
}

// output runs a program, and returns its standard output. When ctx ends, it interrupts the program and
// its children.
func output(ctx context.Context, program string, args ...string) ([]byte, error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stderr = &stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) }
	cmd.WaitDelay = 5 * time.Second // then it is killed
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %.500s", program, err, bytes.TrimSpace(stderr.Bytes()))
	}
	return out, nil
}
