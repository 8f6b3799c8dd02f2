// Package e2e tests what users are promised, with the programs that users run: real processes, real
// mounts, ordinary tools, and SIGKILL. Each subject has a package below this one. Package smoke is part of
// "make test", coherence and sessions of "make test-core", and large of "make test-soak". "make test-e2e"
// runs the others.
package e2e
