package alerts

import (
	"time"

	"dfs/fs"
)

// Ledger is the content of fs.DocumentMessages. A receiver's next message has the alerts after its cursor.
type Ledger struct {
	Last       uint64 // the number of the newest change
	Alerts     []Alert
	Deliveries map[string]Delivery // by the name of the receiver
}

// Change is what has last happened to an Alert.
type Change string

// The changes. They are stored, and webhooks get them.
const (
	Began    Change = "began"
	Worsened Change = "worsened"
	Ended    Change = "ended"
)

// Alert is a finding that has lasted. It stays for a while after its end.
type Alert struct {
	Name, Subject string
	Cause, Remedy string
	fs.Gravity    // at its worst
	Change        Change
	Number        uint64 // of that change
	Since         time.Time
	Until         time.Time `json:",omitzero"`
	Returns       int       `json:",omitempty"` // how often it has come back soon after its end
}

// Delivery says what one receiver has got.
type Delivery struct {
	Cursor uint64      // the Number up to which it has all changes
	Sent   []time.Time `json:",omitempty"` // its messages of the last hours, or its last heartbeat
	// Tried is the last Receiver.Test for which an attempt has ended, and Tested the last that has arrived.
	Tried, Tested string `json:",omitempty"`
	// Error is that of the last attempt, without secrets.
	Error        string    `json:",omitempty"`
	FailingSince time.Time `json:",omitzero"`
}
