package install

import (
	"strings"
	"testing"
	"time"

	"dfs/test/harness"
)

const kustomize = "sigs.k8s.io/kustomize/kustomize/v5@v5.7.1"

// The checker decodes the manifests as Kubernetes does. It is a module of its own.
func TestKubernetesManifests_AreValid(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	harness.InstallTool(t, dir, kustomize)
	harness.RunFor(t, 10*time.Minute, "go", "-C", "testdata/kubernetes", "build", "-ldflags", "-s -w", "-o", dir+"/check", ".")
	harness.RunFor(t, time.Minute, dir+"/kustomize", "build", repository+"/fs/csi/kubernetes", "-o", dir+"/csi.yaml")
	got := harness.Shell(t, time.Minute, dir, "./check <csi.yaml; sed s/hostPID:/hostPid:/ csi.yaml | ./check 2>&1 || true")
	if !strings.HasPrefix(got, "10 objects are valid\n") || !strings.Contains(got, `unknown field "spec.template.spec.hostPid"`) {
		t.Errorf("the driver's manifests, and then the same with a mistake: %s", got)
	}
	if got := harness.Shell(t, time.Minute, containers, dir+"/check <statefulset.yaml"); got != "3 objects are valid\n" {
		t.Errorf("the StatefulSet: %s", got)
	}
}

// Only the readiness of a pod holds up both a rollout and a drain.
func TestRestartedPod_IsReadyOnlyAfterMountsHadTimeToFindIt(t *testing.T) {
	var set struct {
		Spec struct {
			Template struct {
				Spec struct {
					Containers []struct {
						Probe struct {
							Period    int `yaml:"periodSeconds"`
							Successes int `yaml:"successThreshold"`
						} `yaml:"readinessProbe"`
					}
				}
			}
		}
	}
	decodeLast(t, "statefulset.yaml", &set)
	const immediate = 2 // the first probe, and one that the kubelet runs out of turn
	if p := set.Spec.Template.Spec.Containers[0].Probe; (p.Successes-immediate)*p.Period < 30 {
		t.Errorf("the readiness probe is %+v, which may pass in less than 30 s", p)
	}
}
