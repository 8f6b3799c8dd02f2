package fs

import (
	"context"
	"strings"
)

// IssuerName is the name under which the key that nodes sign certificates with is revoked. No
// certificate can have it. See pki.Trust.
const IssuerName = "issuer"

// Bounds of Machines.
const (
	KnownCertificatesMax = 8192 // in one cluster
	CertificateBatchMax  = 256  // in one call of AddCertificates
	CertificateTextMax   = 255  // bytes of each text in a KnownCertificate
	GatewaysMax          = 1024
)

// CertificateID is a hash of a certificate's name, role, restrictions and public key. A renewal
// does not change it.
type CertificateID TokenHash

// KnownCertificate is a certificate that the cluster has issued or accepted.
type KnownCertificate struct {
	ID           CertificateID
	Name         string
	Role         string
	Restrictions string // for people; it may be cut short
	Expires      Time   // of its latest renewal
	Node         NodeID // the node that runs with it, if any
}

// Machine returns the name of the machine that has the certificate.
func (c *KnownCertificate) Machine() string { return MachineOf(c.Name, c.Role) }

// MachineOf returns the name of the machine that has a certificate with this name and role. The
// machine "ops" may call its certificates "ops-admin" and "ops-files", as "dfs join" of 0.5.0 did.
func MachineOf(name, role string) string {
	switch role {
	case "admin":
		return strings.TrimSuffix(name, "-admin")
	case "mount":
		return strings.TrimSuffix(name, "-files")
	}
	return name
}

// Machines is what a cluster has recorded about the holders of certificates.
type Machines struct {
	Certificates []KnownCertificate // including revoked and expired ones
	Gateways     []string           // the machines that get the secrets of accounts
}

// MachineRegistry keeps the Machines. Its methods run on the leader. Changes need feature level 19.
type MachineRegistry interface {
	Machines(ctx context.Context) (Machines, error)
	// AddCertificates records up to CertificateBatchMax certificates. Repeating the call changes
	// nothing. If the registry is full, the name with the most certificates loses its oldest one.
	AddCertificates(ctx context.Context, list []KnownCertificate) error
	// SetGateway gives a machine the right to read the secrets of accounts, or takes it away.
	// ErrNotExist: the machine does not have the right that is to be taken. ErrBusy: there are
	// GatewaysMax gateways already.
	SetGateway(ctx context.Context, machine string, isGateway bool) error
}
