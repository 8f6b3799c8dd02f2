// Package healthtest lets the simulation reach the judgement of health, which is internal to the
// commands. It is for tests only, and its names may change.
package healthtest

import (
	"dfs/cmd/dfsnode/internal/losses"
	"dfs/cmd/internal/diagnosis"
)

// These are described in their own packages.
type (
	Examination = diagnosis.Examination
	NodeAnswer  = diagnosis.NodeAnswer
	Finding     = diagnosis.Finding
	Departure   = diagnosis.Departure
	Losses      = losses.Tracker
)

// Critical is diagnosis.Critical.
const Critical = diagnosis.Critical

// Doubts is diagnosis.Doubts.
var Doubts = diagnosis.Doubts
