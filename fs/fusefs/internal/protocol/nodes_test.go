package protocol

import "testing"

func TestGeneration_DiffersBetweenClustersAndStaysInOldOnes(t *testing.T) {
	for cluster, want := range map[string]uint32{
		"6f1c0a52-93d4-4b7e-8a10-5c2e7d90ab34": 1,
		"019b58e2-6c00-7b7e-8a10-5c2e7d90ab36": 0x7d90ab36,
		"019b58e2-6c00-7b7e-8a10-5c2e00000001": 3,
	} {
		if got := generationOf(cluster); got != want {
			t.Errorf("cluster %s has generation %#x, want %#x", cluster, got, want)
		}
	}
}
