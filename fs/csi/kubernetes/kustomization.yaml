# The CSI driver of dfs, for Kubernetes 1.29 or later with cgroups version 2.
#
# 1. Install the CRDs and the controller for snapshots, unless the cluster has them:
#    https://github.com/kubernetes-csi/external-snapshotter
# 2. Build the image with "make image", and push it to your registry (docs/containers.md).
# 3. Make certificates. The driver renews them in memory, but not in Kubernetes. So let them live long.
#      dfs ca issue --role mount --days 3650 --out mount
#      dfs ca issue --role admin --days 3650 --out admin
# 4. Write your own kustomization.yaml beside these two directories, and run "kubectl apply -k .":
#
#      resources: [PATH-OR-URL/fs/csi/kubernetes]
#      namespace: dfs-csi
#      images: [{name: dfs, newName: registry.example.org/dfs, newTag: "1"}]
#      configMapGenerator:
#        - {name: dfs-csi, behavior: merge, literals: ["DFS_ADDR=a,b,c"]}
#      secretGenerator:
#        - {name: dfs-csi-node, files: [mount/ca.crt, mount/mount.crt, mount/mount.key]}
#        - {name: dfs-csi-controller, files: [mount/ca.crt, mount/mount.crt, mount/mount.key, admin/admin.crt, admin/admin.key]}
#
#    For a cluster without TLS, leave out the secrets and use the literals
#    ["DFS_ADDR=a,b,c", DFS_TLS_DIR=, DFS_INSECURE=true].
#
# Then the StorageClass "dfs" makes volumes.
#
# To uninstall the driver, first delete all pods and claims that use it: without the driver, Kubernetes cannot unmount
# or delete volumes. Then run "kubectl delete -k .".
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: dfs-csi
resources: [driver.yaml, controller.yaml, node.yaml]
configMapGenerator:
  - name: dfs-csi
    literals: ["DFS_ADDR=a,b,c", DFS_TLS_DIR=/etc/dfs/tls] # also options of dfsmount, such as DFS_ZONE
