package drills

import (
	"errors"
	"fmt"
	"testing"

	"dfs/fs"
	"dfs/test/harness"
)

// hotFiles are written during the fault, into a directory whose data must stay on fast disks.
const hotFiles = 8

// classFaults come only at their moment.
var classFaults = []fault{
	{"ssd", "rotting", onFast(rot), names{"replica-damaged"}, nil, atWork},
	{"ssd", "full", onFast(fill), names{"policy-class"}, nil, atWork},
	{"ssd", "gone", onFast(pull), names{"disk-failed"}, nil, inADrain},
	{"hdd", "gone", onData(pull), names{"disk-failed"}, nil, atWork},
	{"link", "hanging", (*machine).dropPackets, absent, nil, inADrain},
}

func runClassDrills(t *testing.T) {
	for _, f := range classFaults {
		t.Run("classes_"+f.part+"_"+f.kind+"_"+f.moment.name, func(t *testing.T) {
			t.Parallel()
			(&drill{site: newClassSite(t), fault: f}).runWithClasses()
		})
	}
}

// newClassSite returns a site in which each file of the writer soon moves from fast to slow disks.
func newClassSite(t *testing.T) *site {
	s := newMachines(t, len(nodeNames))
	for _, m := range s.machines {
		m.fast = harness.NewDisk(t, diskBytes)
	}
	s.form()
	harness.Shell(t, passingMax, s.files.dir, "mkdir hot; sync .")
	s.must("policy", "set", "/", "--class", "ssd", "--old-after", "8s", "--old-class", "hdd")
	s.must("policy", "set", "/hot", "--old-class", "ssd")
	s.await("data gets old", passingMax, func() error {
		e, err := show[fs.Explanation](s, "explain", "/1")
		if err == nil && !e.Blobs[0].Old {
			return errors.New("the first file is still new")
		}
		return err
	})
	return s
}

// runWithClasses stops no second node, so that the drill is short.
func (d *drill) runWithClasses() {
	defer d.relent()
	d.victim = d.machines[0]
	finish := d.fault.moment.begin(d)
	d.awaitNamed(d.fault.named)
	d.awaitWrite()
	d.files.writeHot()
	d.files.readAll()
	d.relent()
	d.await("the cluster is healthy", passingMax, d.healthy)
	d.awaitWrite()
	finish()
	d.files.stop()
	d.await("all data is on its class", passingMax, d.onlyHotIsFast)
	d.await("it is still healthy", passingMax, d.healthy)
	d.must("fsck")
	d.files.readAll()
}

// writeHot also links the files into the root, where readAll looks for them.
func (f *files) writeHot() {
	harness.Shell(f.site.t, passingMax, f.site.dir, fmt.Sprintf(`mount=%q
		for i in $(seq %d); do
			head -c 100000 /dev/urandom >synced/hot$i
			ln -s hot/$i "$mount/hot$i"
			dd if=synced/hot$i of="$mount/hot/$i" bs=1M conv=fsync status=none
		done`, f.dir, hotFiles))
}

// onlyHotIsFast compares the number of blobs on each fast disk with its node's replicas of hot files.
func (s *site) onlyHotIsFast() (err error) {
	hot := map[fs.NodeID]uint64{}
	for i := range hotFiles {
		e, err := show[fs.Explanation](s, "explain", fmt.Sprint("/hot/", i+1))
		if err != nil {
			return err
		}
		for _, node := range e.Blobs[0].Replicas {
			hot[node]++
		}
	}
	for _, m := range s.machines {
		err = errors.Join(err, m.hasBlobs(m.fast, hot[fs.NodeID(m.name)]))
	}
	return err
}
