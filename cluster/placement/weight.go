package placement

// Constants of the weights. A weight is a product of factors; each factor is 1 for a node in ideal
// condition.
const (
	// weightFloor is the smallest weight, relative to the best node's. So every node gets some
	// requests, and a client notices when a node has recovered.
	weightFloor = 0.05
	cpuPenalty  = 0.8 // reduction for a node whose cores are all busy
	memPenalty  = 0.5 // reduction for a node whose memory is all used
	inFlightRef = 8.0 // requests in flight that halve a node's weight
	latencyMin  = 0.1 // smallest factor for a node that is slower than the fastest
	unknownDisk = 0.5 // assumed free share of a node that has not reported yet
)

// Weights returns the weight of each node, positive and at most 1. The best node has weight 1.
func Weights(use Use, nodes []Candidate) []float64 {
	freeMax, fastest := bestValues(nodes)
	weights := make([]float64, len(nodes))
	top := 0.0
	for i := range nodes {
		weights[i] = weigh(use, &nodes[i], freeMax, fastest)
		top = max(top, weights[i])
	}
	for i := range weights {
		weights[i] = max(weights[i]/top, weightFloor)
	}
	return weights
}

// weigh returns a node's weight before scaling. It is positive.
func weigh(use Use, c *Candidate, freeMax, fastest float64) float64 {
	w := (1 - cpuPenalty*clamp(c.Load.CPU)) * (1 - memPenalty*clamp(c.Load.Memory))
	// the node's own count includes ours, but is older
	inFlight := max(float64(c.Load.InFlight), float64(c.InFlight))
	w /= 1 + max(inFlight, 0)/inFlightRef
	if c.Latency > 0 && fastest > 0 {
		w *= max(fastest/float64(c.Latency), latencyMin)
	}
	if use == Read {
		// A read waits behind our earlier ones. Without this, a node that was slow once would stay idle
		// while long queues form at the others.
		w /= float64(1 + max(c.InFlight, 0))
	}
	if use == Write {
		w *= diskFactor(c, freeMax)
		if c.Fresh {
			w *= max(clamp(c.Ramp), weightFloor)
		}
	}
	return max(w, weightMin)
}

const weightMin = 1e-9

// diskFactor returns the node's free space relative to the largest among the nodes. So nodes fill
// up in proportion to their free space.
func diskFactor(c *Candidate, freeMax float64) float64 {
	if c.Load.DiskTotalBytes == 0 {
		return unknownDisk
	}
	if freeMax == 0 {
		return 1
	}
	return float64(c.Load.DiskFreeBytes) / freeMax
}

// bestValues returns the most free bytes and the lowest known latency (in nanoseconds) among nodes.
func bestValues(nodes []Candidate) (freeMax, fastest float64) {
	for i := range nodes {
		freeMax = max(freeMax, float64(nodes[i].Load.DiskFreeBytes))
		if l := float64(nodes[i].Latency); l > 0 && (fastest == 0 || l < fastest) {
			fastest = l
		}
	}
	return freeMax, fastest
}

// clamp limits a share to 0 … 1. NaN becomes 0.
func clamp(x float64) float64 {
	if x > 0 {
		return min(x, 1)
	}
	return 0
}
