package main

import (
	"slices"
	"strings"
)

const (
	failpointsPrefix = "DFS_FAILPOINTS=" // see config.Failpoints
	// oldKernelStep is the failpoint that sets fusefs.Config.OldKernel.
	oldKernelStep = "kernel.old"
)

// failpoints returns the variable with the failpoints, if env has it.
func failpoints(env []string) []string {
	return slices.DeleteFunc(slices.Clone(env), func(v string) bool { return !strings.HasPrefix(v, failpointsPrefix) })
}

// successorEnv returns env without the failpoints that are meant for the first worker, which would
// kill each successor, too. Those for a take-over and oldKernelStep stay.
func successorEnv(env []string) []string {
	env = slices.Clone(env)
	for i, variable := range env {
		if rules, ok := strings.CutPrefix(variable, failpointsPrefix); ok {
			env[i] = failpointsPrefix + strings.Join(slices.DeleteFunc(strings.Split(rules, ","), func(rule string) bool {
				return !strings.HasPrefix(rule, "takeover.") && !strings.HasPrefix(rule, oldKernelStep+"=")
			}), ",")
		}
	}
	return env
}
