package usage

import "dfs/fs"

// CountInSmallSteps is Count with limits that a small tree reaches.
func CountInSmallSteps(t Tree, r *fs.DiskUsageRequest, n int) (*fs.DiskUsage, error) {
	return count(t, r, limits{batchMax: n, scanMax: n, skipMax: n - 1, skipPastMax: n - 1, gapMax: fs.Ino(n * n)})
}
