# Mounts the volumes on each machine. The mounts outlive this pod: their processes are in a cgroup of
# their own, and use the process ids and the network of the machine. The next pod upgrades them.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: dfs-csi-node
spec:
  selector:
    matchLabels:
      app: dfs-csi-node
  template:
    metadata:
      labels:
        app: dfs-csi-node
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false # dfs refuses variables DFS_… that it does not know
      priorityClassName: system-node-critical
      hostPID: true
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      tolerations:
        - operator: Exists
      containers:
        - name: dfs
          image: dfs
          args: [serve, csi, --node=$(NODE), --cgroup=/cgroup/dfs-csi]
          env:
            - name: NODE
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
          envFrom:
            - configMapRef:
                name: dfs-csi
          securityContext:
            privileged: true
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: kubelet, mountPath: /var/lib/kubelet, mountPropagation: Bidirectional}
            - {name: cgroup, mountPath: /cgroup}
            - {name: logs, mountPath: /var/log/dfs}
            - {name: rescue, mountPath: /var/lib/dfs-rescue}
            - {name: tls, mountPath: /etc/dfs/tls, readOnly: true}
        - name: registrar
          image: registry.k8s.io/sig-storage/csi-node-driver-registrar:v2.16.0
          args: [--csi-address=/csi/csi.sock, --kubelet-registration-path=/var/lib/kubelet/plugins/csi.dfs/csi.sock]
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: registration, mountPath: /registration}
      volumes:
        - name: socket
          hostPath: {path: /var/lib/kubelet/plugins/csi.dfs, type: DirectoryOrCreate}
        - name: registration
          hostPath: {path: /var/lib/kubelet/plugins_registry, type: Directory}
        - name: kubelet
          hostPath: {path: /var/lib/kubelet, type: Directory}
        - name: cgroup
          hostPath: {path: /sys/fs/cgroup, type: Directory}
        - name: logs
          hostPath: {path: /var/log/dfs, type: DirectoryOrCreate}
        - name: rescue
          hostPath: {path: /var/lib/dfs-rescue, type: DirectoryOrCreate}
        - name: tls
          secret:
            secretName: dfs-csi-node
            optional: true
            defaultMode: 0400
