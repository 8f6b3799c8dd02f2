package fs

// Faults lets tests inject failures. Protocol code calls At before and after each step of a
// protocol, with the name of the step ("flush.decide.before"). In production Faults is nil, and At
// does nothing.
type Faults func(step string) error

// At runs the fault of a step, if there is one. The fault may return an error, block, or kill the
// process.
func (f Faults) At(step string) error {
	if f == nil {
		return nil
	}
	return f(step)
}
