package pki

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base32"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"dfs/fs"
)

// Token is a join token: it lets new machines enrol. It contains the hash of the cluster's root
// certificate, by which the machine recognises the cluster, and a secret, by which the cluster
// recognises the token. String shows only the id; Text shows everything.
type Token struct {
	Role Role
	Root fs.TokenHash // hash of the root certificate (DER)
	ID   string       // hexadecimal
	// Squash restricts the certificates that the token gives. Only a token for mounts can have one.
	Squash fs.Squash

	secret [secretBytes]byte
}

const (
	tokenPrefix   = "dfs1."
	idBytes       = fs.TokenIDBytes / 2
	secretBytes   = 20
	checksumBytes = 4
	rawBytes      = 1 + fs.TokenHashSize + idBytes + secretBytes + checksumBytes // without a Squash
)

// tokenRoles maps the byte in a token's text to the role that the token gives.
var tokenRoles = map[byte]Role{1: RoleNode, 2: RoleMount, 3: RoleAdmin}

var tokenEncoding = base32.StdEncoding.WithPadding(base32.NoPadding)

// NewToken makes a token for the authority of c. Accounts cannot enrol by token: that is fs.ErrInvalid.
func (c *Credentials) NewToken(role Role) (Token, error) {
	t := Token{Role: role, Root: sha256.Sum256(c.current().root.Raw), ID: hex.EncodeToString(randomBytes(idBytes))}
	copy(t.secret[:], randomBytes(secretBytes))
	if t.roleByte() == 0 {
		return Token{}, fmt.Errorf("a join token is for a node, a mount or an admin, not for %q: %w", role, fs.ErrInvalid)
	}
	return t, nil
}

func (t Token) roleByte() byte {
	for b, r := range tokenRoles {
		if r == t.Role {
			return b
		}
	}
	return 0
}

// Grants returns the role, and the Squash if there is one: "mount?root-squash=65534:65534". The cluster
// records this text with the token, and a machine must send the very same. So it cannot leave out the
// Squash, and a node of an older version finds no role that it knows.
func (t Token) Grants() string {
	if t.Squash.On() {
		return string(t.Role) + "?" + t.Squash.String()
	}
	return string(t.Role)
}

// ParseGrants is the inverse of Token.Grants. The error is fs.ErrPermission.
func ParseGrants(text string) (Role, fs.Squash, error) {
	role, restriction, _ := strings.Cut(text, "?")
	squash, err := fs.ParseSquash(restriction)
	if t := (Token{Role: Role(role), Squash: squash}); err != nil || t.roleByte() == 0 || t.Grants() != text {
		return "", fs.Squash{}, fmt.Errorf("a join token cannot give the role %.64q: %w", text, fs.ErrPermission)
	}
	return Role(role), squash, nil
}

// IsFor reports whether a file has the root certificate of the token's cluster.
func (t Token) IsFor(caFile string) (bool, error) {
	roots, err := readCerts(caFile)
	return slices.ContainsFunc(roots, func(c *x509.Certificate) bool { return sha256.Sum256(c.Raw) == t.Root }), err
}

// String implements fmt.Stringer. It does not show the secret.
func (t Token) String() string { return "join token " + t.ID }

// GoString implements fmt.GoStringer. It does not show the secret.
func (t Token) GoString() string { return t.String() }

// Text returns the token, including its secret, as text for the new machine.
func (t Token) Text() string {
	raw := append([]byte{t.roleByte()}, t.Root[:]...)
	id, _ := hex.DecodeString(t.ID) // ID is always hexadecimal
	raw = append(append(raw, id...), t.secret[:]...)
	raw = append(raw, t.Squash.String()...)
	sum := sha256.Sum256(raw)
	return tokenPrefix + strings.ToLower(tokenEncoding.EncodeToString(append(raw, sum[:checksumBytes]...)))
}

// Secret returns the token's secret.
func (t Token) Secret() []byte { return bytes.Clone(t.secret[:]) }

// HashSecret returns the hash by which the cluster recognises a secret. The cluster does not store
// the secret itself.
func HashSecret(secret []byte) fs.TokenHash { return sha256.Sum256(secret) }

// ParseToken parses the result of Text. It ignores spaces around the text and the case of letters.
// The error is fs.ErrInvalid and does not contain the text.
func ParseToken(text string) (Token, error) {
	encoded, ok := strings.CutPrefix(strings.ToLower(strings.TrimSpace(text)), tokenPrefix)
	if !ok {
		return Token{}, fmt.Errorf("a join token begins with %q: %w", tokenPrefix, fs.ErrInvalid)
	}
	raw, err := tokenEncoding.DecodeString(strings.ToUpper(encoded))
	if err != nil || len(raw) < rawBytes || len(encoded) != tokenEncoding.EncodedLen(len(raw)) {
		return Token{}, fmt.Errorf("the join token is damaged or incomplete: %w", fs.ErrInvalid)
	}
	body := raw[:len(raw)-checksumBytes]
	if sum := sha256.Sum256(body); !bytes.Equal(raw[len(body):], sum[:checksumBytes]) {
		return Token{}, fmt.Errorf("the join token has a typing error, or is incomplete: %w", fs.ErrInvalid)
	}
	t := Token{Role: tokenRoles[body[0]]}
	if t.Role == "" {
		return Token{}, fmt.Errorf("the join token is for a role that this build does not know: %w", fs.ErrInvalid)
	}
	rest := body[1+copy(t.Root[:], body[1:]):]
	t.ID = hex.EncodeToString(rest[:idBytes])
	rest = rest[idBytes+copy(t.secret[:], rest[idBytes:]):]
	if t.Squash, err = fs.ParseSquash(string(rest)); err != nil {
		return Token{}, fmt.Errorf("the join token has a restriction that this build does not know: %w", fs.ErrInvalid)
	}
	return t, nil
}
