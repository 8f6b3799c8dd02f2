package main

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"dfs/cmd/internal/config"
	"dfs/fs/csi"
)

const manifests = "../../fs/csi/kubernetes"

// The types below have the fields that our manifests use. Others are errors, so that a misspelt one
// is found. Objects that only Kubernetes reads are maps.

type object struct {
	APIVersion, Kind                                   string
	Metadata                                           map[string]any
	Spec                                               yaml.Node
	Provisioner, Driver, ReclaimPolicy, DeletionPolicy string
	AllowVolumeExpansion                               bool
	Rules, RoleRef                                     any
	Subjects                                           []map[string]string
	Resources                                          []string
	Namespace                                          string
	ConfigMapGenerator                                 []struct {
		Name     string
		Literals []string
	}
}

type workload struct {
	Replicas           int
	Strategy, Selector any
	Template           struct {
		Metadata any
		Spec     pod
	}
}

type pod struct {
	ServiceAccountName, PriorityClassName, DNSPolicy string
	AutomountServiceAccountToken, EnableServiceLinks *bool
	HostPID, HostNetwork                             bool
	Tolerations                                      any
	Containers                                       []container
	Volumes                                          []struct {
		Name             string
		EmptyDir, Secret any
		HostPath         struct{ Path, Type string }
	}
}

type container struct {
	Name, Image string
	Args        []string
	Env         []struct {
		Name      string
		ValueFrom any
	}
	EnvFrom         []struct{ ConfigMapRef struct{ Name string } }
	SecurityContext any
	VolumeMounts    []struct {
		Name, MountPath, MountPropagation string
		ReadOnly                          bool
	}
}

// decode decodes YAML whose keys are in camelCase.
func decode(t *testing.T, name string, data []byte) (list []object) {
	t.Helper()
	for d := yaml.NewDecoder(bytes.NewReader(data)); ; {
		var n yaml.Node
		err := d.Decode(&n)
		if errors.Is(err, io.EOF) {
			return list
		}
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		list = append(list, *strict[object](t, name, &n))
	}
}

// strict decodes a node into a T and refuses unknown fields. The library compares keys with field
// names in lower case, so all keys are changed to that.
func strict[T any](t *testing.T, name string, n *yaml.Node) *T {
	t.Helper()
	lower(n)
	text, err := yaml.Marshal(n)
	if err != nil {
		t.Fatal(err)
	}
	d := yaml.NewDecoder(bytes.NewReader(text))
	d.KnownFields(true)
	v := new(T)
	if err := d.Decode(v); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return v
}

func lower(n *yaml.Node) {
	for i, child := range n.Content {
		if n.Kind == yaml.MappingNode && i%2 == 0 {
			child.Value = strings.ToLower(child.Value)
		}
		lower(child)
	}
}

func TestKubernetesManifests_AgreeWithTheProgram(t *testing.T) {
	files, err := filepath.Glob(manifests + "/*.yaml")
	if err != nil || len(files) < 4 {
		t.Fatalf("%q: %v", files, err)
	}
	var all []object
	var kustomization object
	for _, name := range files {
		data, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		list := decode(t, name, data)
		if filepath.Base(name) == "kustomization.yaml" {
			kustomization = list[0]
			continue
		}
		all = append(all, list...)
	}
	if len(kustomization.Resources) != len(files)-1 {
		t.Errorf("kustomization.yaml lists %q, not all of %q", kustomization.Resources, files)
	}
	seen := map[string]int{}
	for _, o := range all {
		seen[o.Kind]++
		name := ""
		switch o.Kind {
		case "CSIDriver":
			name = o.Metadata["name"].(string)
		case "StorageClass":
			name = o.Provisioner
		case "VolumeSnapshotClass":
			name = o.Driver
		case "ClusterRoleBinding":
			if o.Subjects[0]["namespace"] != kustomization.Namespace {
				t.Errorf("the role is for %v, not for the namespace %s", o.Subjects, kustomization.Namespace)
			}
			continue
		case "Deployment", "DaemonSet":
			checkPod(t, &kustomization, &strict[workload](t, o.Kind, &o.Spec).Template.Spec)
			continue
		default:
			continue
		}
		if name != csi.Name {
			t.Errorf("%s is for the driver %q, not %q", o.Kind, name, csi.Name)
		}
	}
	for _, kind := range []string{"CSIDriver", "StorageClass", "VolumeSnapshotClass", "ClusterRoleBinding",
		"Deployment", "DaemonSet"} {
		if seen[kind] != 1 {
			t.Errorf("there are %d objects of the kind %s", seen[kind], kind)
		}
	}
}

// checkPod checks that the driver accepts its options, and that the other containers find its
// socket.
func checkPod(t *testing.T, k *object, p *pod) {
	t.Helper()
	if p.EnableServiceLinks == nil || *p.EnableServiceLinks {
		t.Error("Kubernetes may set variables that dfs refuses: set enableServiceLinks to false")
	}
	volumes := map[string]string{} // paths on the machine
	for _, v := range p.Volumes {
		volumes[v.Name] = v.HostPath.Path
	}
	main := p.Containers[0]
	if main.Image != "dfs" || main.EnvFrom[0].ConfigMapRef.Name != k.ConfigMapGenerator[0].Name {
		t.Errorf("the first container is not dfs with its configuration: %+v", main)
	}
	cmd, flags, err := command(nil).Find(main.Args)
	if err != nil || cmd.Name() != "csi" {
		t.Fatalf("%q is not the driver: %v", main.Args, err)
	}
	if err := cmd.ParseFlags(flags); err != nil {
		t.Fatal(err)
	}
	for _, e := range main.Env {
		if !slices.ContainsFunc(main.Args, func(arg string) bool { return strings.Contains(arg, "$("+e.Name+")") }) {
			t.Errorf("the variable %s is not used", e.Name)
		}
	}
	if err := config.Load(cmd.Flags(), k.ConfigMapGenerator[0].Literals); err != nil {
		t.Error(err)
	}
	socket := cmd.Flags().Lookup("socket").Value.String()
	for _, c := range p.Containers {
		mounted := map[string]string{} // volumes by path in the container
		for _, m := range c.VolumeMounts {
			if _, ok := volumes[m.Name]; !ok {
				t.Errorf("%s: there is no volume %s", c.Name, m.Name)
			}
			mounted[m.MountPath] = m.Name
		}
		if mounted[path.Dir(socket)] != "socket" {
			t.Errorf("%s cannot reach the socket %s", c.Name, socket)
		}
		for _, arg := range c.Args {
			name, value, _ := strings.Cut(arg, "=")
			switch want := path.Join(volumes["socket"], path.Base(socket)); {
			case name == "--csi-address" && value != socket, name == "--kubelet-registration-path" && value != want:
				t.Errorf("%s: %s: the driver listens on %s, which is %s on the machine", c.Name, arg, socket, want)
			case name == "--kubelet-registration-path" && path.Base(path.Dir(value)) != csi.Name:
				t.Errorf("%s: %s does not contain the driver's name", c.Name, arg)
			}
		}
		if dir := cmd.Flags().Lookup("tls-dir").Value.String(); c.Image == main.Image && mounted[dir] != "tls" {
			t.Errorf("there are no certificates in %s", dir)
		}
	}
}
