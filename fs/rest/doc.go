// Package rest is the HTTP gateway: it serves files and directories under /v1/fs/. Like a mount, it
// is built on package vfs and has a session of its own.
//
// routes.go lists all requests, and openapi.yaml describes them for clients; a test compares the
// two. Package access identifies the sender, resolves paths and checks permissions. Errors are JSON
// objects with stable codes (errors.go).
//
// Caveat: a token from a token file, or the certificate of a mount or node, identifies no user.
// Such requests have the rights of root.
package rest
