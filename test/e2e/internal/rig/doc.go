// Package rig has the steps and checks on a harness.Cluster that tests of several subjects need.
package rig
