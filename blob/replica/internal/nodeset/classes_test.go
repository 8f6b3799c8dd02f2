package nodeset

import (
	"slices"
	"strings"
	"testing"

	"dfs/blob"
	"dfs/fs"
	"dfs/test/must"
)

// equip gives each node the disks that its word names: h spins, s is fast, and f is fast and full.
func (c *cluster) equip(words string) {
	kinds := map[rune]fs.ClassSpace{'h': {Class: fs.ClassHDD, TotalBytes: 100, FreeBytes: 50},
		's': {Class: fs.ClassSSD, TotalBytes: 100, FreeBytes: 50}, 'f': {Class: fs.ClassSSD, TotalBytes: 100}}
	for i, word := range strings.Fields(words) {
		for _, kind := range word {
			c.nodes[i].Load.Classes.Add(kinds[kind])
		}
	}
}

func TestStage_PrefersNodesWithRoomInTheClassUnlessThatCostsAZone(t *testing.T) {
	for _, test := range []struct{ disks, zones, class, want string }{
		{"h h hs hs s", "11111", "ssd", "cde"},
		{"h h hs hs s", "11111", "", "abc"},
		{"h h hs hs s", "11111", "tape", "abc"},
		{"s hf s hf s", "11111", "ssd", "ace"},
		{"h h hs hs s", "12333", "ssd", "abc"},
		{"h h hs hs s", "12344", "ssd", "acd"},
		{"h h hs hs s", "12311", "ssd", "bcd"},
	} {
		simulate(t, 5, func(t *testing.T, c *cluster) {
			c.equip(test.disks)
			for i, zone := range test.zones {
				c.nodes[i].Zone = string(zone)
			}
			b := blobOf(fs.BlobID{Session: 1, Counter: 1})
			b.Class = test.class
			voters := must.Get(c.set.Stage(t.Context(), blob.Tx{ID: fs.TxID{Session: 1, Seq: 1}, Epoch: 1}, b))
			slices.Sort(voters)
			c.expect(voters, test.want)
		})
	}
}

func TestGet_PrefersAFastCopy(t *testing.T) {
	for class, want := range map[string]fs.NodeID{"": "a", fs.ClassSSD: "b", fs.ClassHDD: "c"} {
		simulate(t, 3, func(t *testing.T, c *cluster) {
			c.equip("h hs s")
			voters, _, err := c.stage(1)
			must.Succeed(t, err)
			info := blobOf(fs.BlobID{Session: 1, Counter: 1}).Info(voters)
			info.WantedClass = class
			before := c.disks[want].calls.Load()
			must.Get(c.set.Get(t.Context(), &info, 0, info.Length))
			if c.disks[want].calls.Load() == before {
				t.Errorf("a blob of class %q was not read from node %s", class, want)
			}
		})
	}
}
