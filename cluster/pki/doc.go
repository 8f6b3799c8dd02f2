// Package pki makes, stores and renews the TLS certificates by which dfs processes prove who they
// are and what they may do.
//
// [InitCA] makes a cluster's certificate authority: a root, and an [Issuer] that signs on its
// behalf. A machine gets its certificate in one of two ways: the operator runs [Issue] and copies
// the directory, or the machine itself calls [Enrol] with a join [Token]. [Open] reads the
// directory, and [Credentials.KeepRenewed] renews the certificate.
//
// Every certificate has one [Role]. It is a URI among the certificate's subject alternative names:
//
//	dfs://CA/role/node
//
// A node's certificate also contains the name [ServerName]. Diallers check this name and not the
// host's, so a node may move to another host.
//
// Only the holder of an issuer's key can replace a certificate that has expired: the operator with
// [Reissue], and a node for itself.
//
// A [Trust] decides which of the authority's certificates a cluster accepts. Caveat: its facts are in
// the cluster's state, so only nodes have one.
package pki
