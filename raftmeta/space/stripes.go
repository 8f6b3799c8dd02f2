package space

// ZoneMax returns how many blobs of a stripe one zone may have, so that the code is not weaker than the
// replicas. These survive the loss of any zone if there are two of them and two zones. Nodes that are
// down count, because they may return.
func (c Cluster) ZoneMax(data, parity int) int {
	zones := map[string]bool{}
	for i := range c.Nodes {
		if n := &c.Nodes[i]; Of(n).Keeps {
			zones[n.Zone] = true
		}
	}
	if c.Replicas < 2 || len(zones) < 2 {
		return data + parity
	}
	return parity
}

// CanCode reports whether the nodes can take a new stripe within ZoneMax, now or when they have freed
// the space of the blobs that they deleted.
func (c Cluster) CanCode(data, parity int) bool {
	most, inZone, placed := c.ZoneMax(data, parity), map[string]int{}, 0
	for i := range c.Nodes {
		n, l := &c.Nodes[i], &c.Nodes[i].Load
		a := Of(n)
		hasRoom := lack(l, SmallWrites.Bytes) == 0 && (a.TakesWrites || a.IsFull && l.DiskFreeingBytes > 0)
		if hasRoom && inZone[n.Zone] < most {
			inZone[n.Zone]++
			placed++
		}
	}
	return placed >= data+parity
}
