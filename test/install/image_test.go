package install

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"dfs/test/harness"
	"dfs/test/must"
)

const containers = repository + "/.packaging/containers"

// pods imitates a container runtime. Each container has a copy of the image's files as its root, and
// network and mount namespaces of its own.
type pods struct {
	t      *testing.T
	fabric *harness.Fabric
	image  string // directory with the files
	dir    string
	hosts  string // content of /etc/hosts
}

func TestImage_RunsThreeNodesAndAMount(t *testing.T) {
	t.Parallel()
	needRoot(t)
	harness.NeedProgram(t, "make", "tar", "nsenter")
	dir := harness.MountPoint(t)
	harness.RunFor(t, 10*time.Minute, "make", "-C", repository, "image", "DIST="+dir)
	manifest := harness.Shell(t, time.Minute, dir,
		"tar -xf dfs-*.tar; mkdir image; tar -C image -xzf *.tar.gz; cat manifest.json")
	tag := "dfs:" + version(t)
	if !strings.Contains(manifest, `"`+tag+`"`) {
		t.Fatalf("the image is not called %s: %s", tag, manifest)
	}
	checkToolchain(t, filepath.Join(dir, "image/usr/bin/dfsnode"))
	newPods := func(t *testing.T) *pods {
		return &pods{t: t, fabric: harness.NewFabric(t), image: filepath.Join(dir, "image"), dir: harness.MountPoint(t)}
	}
	t.Run("compose", func(t *testing.T) { newPods(t).compose(tag) })
	t.Run("StatefulSet", func(t *testing.T) { newPods(t).statefulSet(tag) })
}

// compose runs the services of the compose file.
func (p *pods) compose(tag string) {
	var file struct {
		Services map[string]struct {
			Image               string
			Entrypoint, Command []string
		}
	}
	decodeLast(p.t, "compose.yaml", &file)
	names := slices.Sorted(maps.Keys(file.Services))
	for _, name := range names {
		p.hosts += p.fabric.Address(name) + " " + name + "\n"
	}
	for name, s := range file.Services {
		if s.Image != tag {
			p.t.Errorf("%s has the image %s, want %s", name, s.Image, tag)
		}
		p.start(name, "", slices.Concat(s.Entrypoint, s.Command))
	}
	p.use(strings.Join(names, ","), "", "--insecure")
}

// statefulSet runs the pods of the StatefulSet, with certificates as docs/containers.md makes them.
func (p *pods) statefulSet(tag string) {
	type container struct {
		Image         string
		Command, Args []string
		Env           []struct{ Name, Value string }
		StartupProbe  struct{ Exec struct{ Command []string } } `yaml:"startupProbe"`
	}
	var set struct {
		Spec struct {
			Template struct {
				Spec struct{ Containers []container }
			}
		}
	}
	decodeLast(p.t, "statefulset.yaml", &set)
	c := set.Spec.Template.Spec.Containers[0]
	if c.Image != tag {
		p.t.Errorf("the image is %s, want %s", c.Image, tag)
	}
	harness.Shell(p.t, time.Minute, p.dir, "PATH="+p.image+`/usr/bin; dfs ca init
		dfs ca issue --role node --name dfs-node --days 1825; dfs ca issue --role mount --name client
		dfs ca issue --role admin --name operator --out dfs-ca/client`)
	names := []string{"dfs-0", "dfs-1", "dfs-2"}
	for _, name := range names {
		p.hosts += p.fabric.Address(name) + " " + name + ".dfs\n"
	}
	variables := func(name string) *strings.Replacer {
		return strings.NewReplacer("$(POD_NAME)", name, "$(POD_IP)", p.fabric.Address(name))
	}
	running := map[string]*harness.Process{}
	start := func(names ...string) {
		for _, name := range names {
			argv := strings.Fields(variables(name).Replace(strings.Join(slices.Concat(c.Command, c.Args), " ")))
			running[name] = p.start(name, "dfs-node", argv)
		}
	}
	awaitProbe := func(name, want string) {
		script := fmt.Sprintf("nsenter -t %d --mount --root %s 2>&1 && echo passes || true", running[name].PID(),
			strings.Join(c.StartupProbe.Exec.Command, " "))
		var env []string
		for _, e := range c.Env {
			env = append(env, e.Name+"="+variables(name).Replace(e.Value))
		}
		must.Eventually(p.t, 2*time.Minute, func() error {
			if r := p.fabric.Shell(name, script, env...); !strings.Contains(r.Out, want) {
				return fmt.Errorf("the probe of %s says %q, want %q", name, r.Out, want)
			}
			return nil
		})
	}
	start(names...)
	awaitProbe("dfs-0", "passes")
	p.use(strings.Join(names, ".dfs,")+".dfs", "client", "--tls-dir=/etc/dfs/tls")

	for _, pod := range running {
		pod.Kill()
	}
	start("dfs-1", "dfs-2")
	awaitProbe("dfs-2", "without node dfs-1: there would be no quorum")
	start("dfs-0")
	for _, name := range names {
		awaitProbe(name, "passes")
	}
}

// decodeLast decodes the last document of a YAML file.
func decodeLast[T any](t *testing.T, name string, into *T) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(containers, name))
	if err == nil {
		documents := strings.Split(string(text), "\n---\n")
		err = yaml.Unmarshal([]byte(documents[len(documents)-1]), into)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// prepare makes the root of a container, and returns a script that mounts what a runtime would.
func (p *pods) prepare(name, certificate string) (root, script string) {
	root = filepath.Join(p.dir, name)
	if _, err := os.Stat(root); err != nil { // otherwise it restarts
		harness.Run(p.t, "cp", "-al", p.image, root)
	}
	write(p.t, filepath.Join(root, "etc/hosts"), p.hosts)
	script = fmt.Sprintf("cd %s; mount --bind . .; cd $PWD; mount -t proc proc proc; mount --bind /dev dev; ", root)
	if certificate != "" {
		script += fmt.Sprintf("mkdir -p etc/dfs/tls; mount --bind -o ro ../dfs-ca/%s etc/dfs/tls; ", certificate)
	}
	return root, script
}

func (p *pods) start(name, certificate string, argv []string) *harness.Process {
	root, script := p.prepare(name, certificate)
	return p.fabric.StartShell(name,
		fmt.Sprintf("unshare --mount sh -fec '%sexec chroot %s %s'", script, root, strings.Join(argv, " ")))
}

// use mounts the cluster in one more container, writes a file, and waits for all three nodes.
func (p *pods) use(nodes, certificate, flag string) {
	root, script := p.prepare("client", certificate)
	script += fmt.Sprintf(`chroot . dfsmount %s --connect-timeout 50s --log-file /tmp/log %s /mnt
		seq 1000000 >mnt/f; sync mnt/f; seq 1000000 | cmp - mnt/f
		until test "$(chroot . dfs status %[1]s --addr %[2]s | grep -c " alive ")" = 3; do sleep 0.2; done
		umount mnt`, flag, nodes)
	r := p.fabric.Shell("client", `unshare --mount --pid --fork --kill-child sh -ec "$SCRIPT"`, "SCRIPT="+script)
	if err := r.Failure(); err != nil {
		log, _ := os.ReadFile(filepath.Join(root, "tmp/log")) // there may be none
		p.t.Errorf("%v\n%s", err, log)
	}
}
