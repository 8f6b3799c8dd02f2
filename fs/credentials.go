package fs

import "context"

// Bounds of join tokens.
const (
	TokensMax     = 256                    // tokens that have not expired, in one cluster
	TokenUsesMax  = 100                    // uses of one token
	TokenLifeMax  = Time(30 * 24 * 3600e9) // time until a token expires: 30 days, nanoseconds
	TokenIDBytes  = 16                     // length of JoinToken.ID
	TokenWordMax  = 64                     // length of a role, bytes
	TokenHashSize = 32                     // length of a TokenHash, bytes
)

// TokenHash is a SHA-256 hash.
type TokenHash [TokenHashSize]byte

// JoinToken is the cluster's record of a token, with which new machines can get a certificate. The
// cluster stores only a hash of the token's secret.
type JoinToken struct {
	ID      string // TokenIDBytes long
	Role    string // role of the certificates that the token is valid for
	Expires Time
	Uses    int // how many uses are left
}

// Redemption is a request to use a token once.
type Redemption struct {
	ID     string
	Secret TokenHash // hash of the token's secret
	Role   string
	Key    TokenHash // hash of the name and the public key of the new machine
}

// JoinTokens manages the join tokens of a cluster. Its methods run on the leader.
type JoinTokens interface {
	// PutToken records a token. Repeating the call changes nothing. ErrExist: another token has
	// this id. ErrBusy: there are TokensMax tokens already.
	PutToken(ctx context.Context, t JoinToken, secret TokenHash) error
	// Tokens lists the tokens that have not expired, including those without uses left.
	Tokens(ctx context.Context) ([]JoinToken, error)
	// RevokeToken removes a token. ErrNotExist: there is no such token.
	RevokeToken(ctx context.Context, id string) error
	// RedeemToken uses a token once. Repeating the call with the same Key costs no further use.
	// ErrNotExist: there is no such token, or it has expired. ErrPermission: the secret or the role
	// is wrong. ErrQuota: no uses are left.
	RedeemToken(ctx context.Context, r Redemption) error
}

// RevokedMax limits the revoked names in one cluster.
const RevokedMax = 4096

// RevokedCertificate says that the cluster accepts no certificate with a name any more, whatever its role.
// Renewed certificates have the same name, so they are refused, too.
type RevokedCertificate struct {
	Name string
	Time Time
}

// Certificates manages the revoked certificates of a cluster. Its methods run on the leader.
type Certificates interface {
	// RevokeCertificate revokes all certificates with a name, and ends the sessions that were opened
	// with them. Repeating the call changes nothing. ErrBusy: RevokedMax names are revoked
	// already, or the leader has such a certificate itself.
	RevokeCertificate(ctx context.Context, name string) error
	// RestoreCertificate makes certificates with a revoked name valid again. ErrNotExist: the name is
	// not revoked.
	RestoreCertificate(ctx context.Context, name string) error
	// RevokedCertificates lists the revoked names.
	RevokedCertificates(ctx context.Context) ([]RevokedCertificate, error)
}
