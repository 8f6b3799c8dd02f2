package vfs

// What the mount's certificate allows.

// Refused reports whether the cluster refuses the mount's certificate, because it is revoked or has
// expired. A front end then cancels the calls that wait. Refused itself does not wait.
func (f *FS) Refused() bool { return f.client.Refused() }
