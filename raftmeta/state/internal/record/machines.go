package record

import (
	"dfs/fs"
	"dfs/fs/wire"
	"dfs/raftmeta/command"
)

// KnownCertificate is the record of an fs.KnownCertificate.
type KnownCertificate struct{ fs.KnownCertificate }

func (r *KnownCertificate) wire(c *wire.Coder) { command.WireKnownCertificate(c, &r.KnownCertificate) }

func CertificateKey(id fs.CertificateID) []byte { return append([]byte(KeyCertificate), id[:]...) }
func GatewayKey(machine string) []byte          { return []byte(KeyGateway + machine) }

// KnownCertificates returns the certificates in the order of their ids.
func KnownCertificates(r Reader) (list []fs.KnownCertificate, err error) {
	prefix := []byte(KeyCertificate)
	err = Scan(r, prefix, PrefixEnd(prefix), func(_, value []byte) (bool, error) {
		var c KnownCertificate
		err := Decode(value, &c)
		list = append(list, c.KnownCertificate)
		return true, err
	})
	return list, err
}

// Gateways returns the names of the machines that get the secrets of accounts, sorted.
func Gateways(r Reader) (machines []string, err error) {
	prefix := []byte(KeyGateway)
	err = Scan(r, prefix, PrefixEnd(prefix), func(key, _ []byte) (bool, error) {
		machines = append(machines, string(key[len(prefix):]))
		return true, nil
	})
	return machines, err
}
