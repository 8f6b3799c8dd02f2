package drills

// moment says what happens in the cluster when a fault begins.
type moment struct {
	name string
	// begin calls drill.strike. Its result completes the operator's task after the fault.
	begin func(*drill) (finish func())
}

var atWork = moment{"at-work", func(d *drill) func() {
	d.strike()
	return func() {}
}}

var atTheStart = moment{"at-the-start", func(d *drill) func() {
	d.victim.process.Kill()
	d.strike()
	d.victim.start()
	if d.fault.kind == "gone" && d.fault.part != "data-disk" { // no node starts without the other parts
		d.fault.named = absent
		d.idle(2 * restartPause) // the kill alone is over by then
	}
	return func() {}
}}

var inADrain = moment{"in-a-drain", func(d *drill) func() {
	drained := d.machines[1].name
	d.must("repair", "set", "--limit", "1MiB") // so that the drain takes some seconds
	d.must("node", "drain", drained, "--background")
	d.strike()
	return func() { d.must("node", "drain", drained) }
}}

// inARollingRestart follows docs/production.md. The fault hits another voter just when the
// leader has restarted.
var inARollingRestart = moment{"in-a-rolling-restart", func(d *drill) func() {
	restart := func(m *machine) {
		d.must("node", "ok-to-stop", m.name, "--wait", passingMax.String())
		m.stop()
		d.files.readAll()
		m.start()
	}
	restart(d.machines[0])
	d.victim = d.machines[1]
	d.strike()
	return func() {
		for _, m := range d.machines[1:] {
			restart(m)
		}
	}
}}
