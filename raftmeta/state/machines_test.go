package state_test

import (
	"fmt"
	"slices"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
	"dfs/test/tier"
)

func TestKnownCertificate_KeepsItsLatestEndAndItsNode(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.LevelMachines})
	k := fs.KnownCertificate{ID: fs.CertificateID{1}, Name: "a", Role: "node", Expires: 9, Node: "a"}
	seenLater := fs.KnownCertificate{ID: k.ID, Name: "a", Role: "node", Expires: 5}
	c.do(&command.AddCertificates{List: []fs.KnownCertificate{k, seenLater}})
	if a := c.send(&command.AddCertificates{List: []fs.KnownCertificate{{ID: fs.CertificateID{2}}}}); a.Err != fs.CodeInvalid {
		t.Errorf("a certificate without a name: %v", a.Err)
	}
	if list := must.Get(c.view().KnownCertificates()); !slices.Equal(list, []fs.KnownCertificate{k}) {
		t.Errorf("%+v", list)
	}
}

func TestMachineWithEverNewKeys_DisplacesOnlyItself(t *testing.T) {
	tier.Slow.Test(t)
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.LevelMachines})
	quiet := fs.KnownCertificate{ID: fs.CertificateID{0, 0, 1}, Name: "quiet", Role: "mount", Expires: 1}
	list := []fs.KnownCertificate{quiet}
	for n := range fs.KnownCertificatesMax + 10 {
		id := fs.CertificateID{byte(n), byte(n >> 8)}
		list = append(list, fs.KnownCertificate{ID: id, Name: "busy", Role: "mount", Expires: 2})
	}
	for batch := range slices.Chunk(list, fs.CertificateBatchMax) {
		c.do(&command.AddCertificates{List: batch})
	}
	if list = must.Get(c.view().KnownCertificates()); len(list) != fs.KnownCertificatesMax || !slices.Contains(list, quiet) {
		t.Errorf("%d certificates; the quiet one is among them: %t", len(list), slices.Contains(list, quiet))
	}
}

func TestUpgrade_MakesGatewaysOfTheMachinesThatServe(t *testing.T) {
	c := newCluster(t)
	for n, path := range []string{fs.S3Path, fs.WebDAVPath, "/mnt/dfs"} {
		c.do(&command.OpenSession{Owner: fs.Owner{Name: fmt.Sprint("m", n, "-files"), Role: "mount"}, Mount: fs.Mount{Path: path}})
	}
	c.do(&command.RevokeCertificate{Name: fs.IssuerName})
	c.do(&command.RaiseLevel{Level: state.LevelMachines})
	if list := must.Get(c.view().Gateways()); !slices.Equal(list, []string{"m0", "m1"}) {
		t.Errorf("the gateways are %q", list)
	}
	if list := must.Get(c.view().RevokedCertificates()); len(list) > 0 {
		t.Errorf("the issuer is revoked before any certificate is recorded: %+v", list)
	}

	c.do(&command.SetGateway{Machine: "m0"})
	c.do(&command.RaiseLevel{Level: state.LevelMachines})
	if list := must.Get(c.view().Gateways()); !slices.Equal(list, []string{"m1"}) {
		t.Errorf("after one has lost the right, the gateways are %q", list)
	}
	c.do(&command.RevokeCertificate{Name: "m2"})
	if slices.ContainsFunc(must.Get(c.view().Sessions()), func(s state.SessionRecord) bool { return s.Owner.Name == "m2-files" }) {
		t.Error("a revoked machine keeps the session of its second name")
	}
}
