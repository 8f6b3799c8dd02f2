// Command kubernetes reads Kubernetes objects from its input, and fails if one has unknown fields or
// values of a wrong type. It decodes them as the API server does. It is a module of its own, because
// dfs needs none of these libraries.
//
//	kustomize build fs/csi/kubernetes | go run -C test/install/testdata/kubernetes .
package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"

	snapshot "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	rbac "k8s.io/api/rbac/v1"
	storage "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/json"
	"k8s.io/apimachinery/pkg/util/yaml"
)

func main() {
	n, err := check(os.Stdin)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	fmt.Println(n, "objects are valid")
}

func check(r io.Reader) (n int, err error) {
	scheme := runtime.NewScheme()
	for _, add := range []func(*runtime.Scheme) error{core.AddToScheme, apps.AddToScheme, policy.AddToScheme,
		rbac.AddToScheme, storage.AddToScheme, snapshot.AddToScheme} {
		if err := add(scheme); err != nil {
			return 0, err
		}
	}
	decoder := json.NewSerializerWithOptions(json.DefaultMetaFactory, scheme, scheme, json.SerializerOptions{Yaml: true, Strict: true})
	for documents := yaml.NewYAMLReader(bufio.NewReader(r)); ; n++ {
		text, err := documents.Read()
		if errors.Is(err, io.EOF) {
			return n, nil
		}
		if err != nil {
			return n, err
		}
		if _, _, err := decoder.Decode(text, nil, nil); err != nil {
			return n, fmt.Errorf("%w in\n%s", err, text)
		}
	}
}
