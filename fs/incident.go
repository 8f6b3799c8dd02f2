package fs

// Incident is a problem with the identity or the history of a node.
type Incident struct {
	Kind IncidentKind
	Node NodeID
	Addr string // HOST:PORT of the process that it is about
	Time Time   // when it was noticed
}

// IncidentKind says what has happened in an Incident.
type IncidentKind string

// The kinds of incidents.
const (
	// IncidentClone means that a second process was started with a copy of the node's data
	// directory, and was refused.
	IncidentClone IncidentKind = "clone"
	// IncidentDropped means that the node has committed changes that the leader lacks. The node
	// has stopped, and keeps them.
	IncidentDropped IncidentKind = "dropped"
	// IncidentRestored means the same as RaftStatus.Restored.
	IncidentRestored IncidentKind = "restored"
)
