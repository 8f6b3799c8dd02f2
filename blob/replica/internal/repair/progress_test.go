package repair

import "testing"

// Until then, no bytes at risk do not mean that the data is safe.
func TestProgress_IsCountedOnlyAfterTheFirstScan(t *testing.T) {
	r, p := NewRepairer(&Copier{}), newPass(list{kind: underReplicatedBlobs})
	r.passes[p.list] = p
	for _, hasEnded := range []bool{false, true} {
		if hasEnded {
			p.first = nil
		}
		r.publish()
		if got := r.Relocation(); got.Counted != hasEnded || got.Running == hasEnded {
			t.Errorf("the scan has ended: %t; %+v", hasEnded, got)
		}
	}
}
