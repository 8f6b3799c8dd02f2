package command

import (
	"dfs/fs"
	"dfs/fs/wire"
)

// WireKnownCertificate encodes or decodes a certificate, for commands and for the state.
func WireKnownCertificate(c *wire.Coder, k *fs.KnownCertificate) {
	WireTokenHash(c, (*fs.TokenHash)(&k.ID))
	c.String(&k.Name)
	c.String(&k.Role)
	c.String(&k.Restrictions)
	wire.Int(c, &k.Expires)
	c.String((*string)(&k.Node))
}
