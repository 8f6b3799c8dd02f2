apiVersion: v1
kind: Namespace
metadata:
  name: dfs-csi
  labels:
    pod-security.kubernetes.io/enforce: privileged # the node service mounts filesystems
---
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: csi.dfs
spec:
  attachRequired: false
  fsGroupPolicy: None # the driver applies fsGroup; kubelet would change all files every minute
  requiresRepublish: true # replaces mounts whose process has died
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: dfs
provisioner: csi.dfs
allowVolumeExpansion: true
reclaimPolicy: Delete
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: dfs
driver: csi.dfs
deletionPolicy: Delete
