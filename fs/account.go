package fs

import "context"

// Bounds of accounts.
const (
	AccountsMax      = 1024 // in one cluster
	AccountNameMax   = 63   // bytes
	AccountGroupsMax = 256  // groups of one account's user
	UserNameMax      = 255  // bytes
	SecretMin        = 20   // bytes
	SecretMax        = 128  // bytes
)

// Secret is the secret of an account. It is not printed by accident: String hides it.
type Secret string

// String implements fmt.Stringer.
func (Secret) String() string { return "(secret)" }

// GoString implements fmt.GoStringer.
func (Secret) GoString() string { return "(secret)" }

// Account lets a person or a program use the files over HTTP: with REST, the web console, WebDAV
// and S3.
type Account struct {
	Name      string // letters, digits, '.', '_' and '-'; the first is a letter or a digit
	Secret    Secret `json:"-"` // empty in lists for operators
	Directory string // as ParseSubtree returns it; the account sees it as the root
	ReadOnly  bool
	// The permissions of this user apply, and the user owns new files. Root has all permissions.
	Root     bool
	UID, GID uint32
	Groups   []uint32
	// User is the name of a Unix user. If it is set, gateways look up that user's current ids, and
	// ignore the fields above. It needs feature level 19.
	User    string `json:",omitempty"`
	Expires Time   // 0: never
	// CertificatesFrom is when an account was last removed before this one was added; 0: never. A
	// certificate that was issued earlier may be that of the removed account, so it does not count for
	// this one. The cluster sets the field.
	CertificatesFrom Time `json:",omitempty"`
}

// Accounts manages the accounts of a cluster. Its methods run on the leader.
type Accounts interface {
	// PutAccount adds an account. Repeating the call changes nothing. ErrExist: there is another
	// account with this name. ErrBusy: there are AccountsMax accounts already. ErrNotSupported: a
	// node of the cluster runs an older version.
	PutAccount(ctx context.Context, a Account) error
	// ResetAccount replaces the secret of an account. ErrNotExist: there is no such account.
	ResetAccount(ctx context.Context, name string, secret Secret) error
	// RemoveAccount removes an account. ErrNotExist: there is no such account.
	RemoveAccount(ctx context.Context, name string) error
	// Accounts lists the accounts that have not expired, without their secrets.
	Accounts(ctx context.Context) ([]Account, error)
	// AccountSecrets is like Accounts, but with the secrets. It is for front ends. ErrAccess: the
	// caller's certificate is restricted to a subtree or to reading.
	AccountSecrets(ctx context.Context) ([]Account, error)
}

// ValidName reports whether an account or a certificate can have this name.
func ValidName(s string) bool {
	for i := range len(s) {
		c := s[i]
		letter := 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
		if !letter && (i == 0 || c != '.' && c != '_' && c != '-') {
			return false
		}
	}
	return s != "" && len(s) <= AccountNameMax
}

// Validate returns ErrInvalid or ErrNameTooLong if an account breaks a rule of its fields.
func (a *Account) Validate() error {
	directory, err := ParseSubtree(a.Directory)
	if err != nil {
		return err
	}
	if !ValidName(a.Name) || !a.Secret.valid() || directory != a.Directory || len(a.Groups) > AccountGroupsMax ||
		len(a.User) > UserNameMax || a.Expires < 0 {
		return ErrInvalid
	}
	return nil
}

func (s Secret) valid() bool { return len(s) >= SecretMin && len(s) <= SecretMax }

// Consumer is the origin of calls: a program of a user on a mount, or an account or a user of a gateway.
type Consumer struct {
	UID     uint32 // UnknownUID if the mount cannot see the process
	Program string // only on a mount
	Account string // only on a gateway
}
