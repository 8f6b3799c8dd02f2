// Command image writes the container image of dfs as a file that "docker load", "podman load" and
// "crane push" accept. It needs no daemon and no registry. "make image" runs it.
//
// It is a module of its own, so that dfs does not depend on its library.
package main

import (
	"archive/tar"
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

func main() {
	programs := flag.String("programs", "", "directory with dfs, dfsnode and dfsmount")
	arch := flag.String("arch", "", "processor that they are built for, as in GOARCH")
	version := flag.String("version", "", "their version")
	out := flag.String("o", "", "file to write")
	flag.Parse()
	if err := write(*programs, *arch, *version, *out); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

func write(programs, arch, version, out string) error {
	tag, err := name.NewTag("dfs:"+version, name.WithDefaultRegistry(""))
	if err != nil {
		return err
	}
	files, err := rootFiles(programs)
	if err != nil {
		return err
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(files)), nil },
		tarball.WithCompressedCaching)
	if err != nil {
		return err
	}
	base, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: "linux", Architecture: arch, RootFS: v1.RootFS{Type: "layers"},
		Config: v1.Config{
			Entrypoint:   []string{"/usr/bin/dfs"},
			Env:          []string{"PATH=/usr/bin"},
			ExposedPorts: map[string]struct{}{"7400/tcp": {}, "7401/tcp": {}, "7401/udp": {}, "7480/tcp": {}},
			Labels:       map[string]string{"org.opencontainers.image.version": version, "org.opencontainers.image.licenses": "Apache-2.0"},
		},
	})
	if err != nil {
		return err
	}
	image, err := mutate.AppendLayers(base, layer)
	if err != nil {
		return err
	}
	return tarball.WriteToFile(out, tag, image)
}

// rootFiles returns the files of the image as a tar archive. They have no times, so that the same
// programs give the same image.
func rootFiles(programs string) ([]byte, error) {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	err := w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: "tmp/", Mode: 0o1777})
	for _, dir := range []string{"dev", "etc", "mnt", "proc", "usr", "usr/bin", "var", "var/lib", "var/lib/dfs"} {
		err = errors.Join(err, w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: dir + "/", Mode: 0o755}))
	}
	add := func(name string, mode int64, content []byte) {
		err = errors.Join(err, w.WriteHeader(&tar.Header{Name: name, Mode: mode, Size: int64(len(content))}))
		_, failed := w.Write(content)
		err = errors.Join(err, failed)
	}
	add("etc/passwd", 0o644, []byte("root:x:0:0::/:\n"))
	add("etc/group", 0o644, []byte("root:x:0:\n"))
	for _, program := range []string{"dfs", "dfsmount", "dfsnode"} {
		content, err := os.ReadFile(filepath.Join(programs, program))
		if err != nil {
			return nil, err
		}
		add("usr/bin/"+program, 0o755, content)
	}
	err = errors.Join(err, w.Close())
	return archive.Bytes(), err
}
