# Three nodes in Kubernetes, with TLS. docs/containers.md explains it, and how to make the secret dfs-node.
apiVersion: v1
kind: Service
metadata:
  name: dfs
spec:
  clusterIP: None
  publishNotReadyAddresses: true # the nodes must find each other before any of them is ready
  selector: {app: dfs}
  ports:
    - {name: rpc, port: 7400}
    - {name: http, port: 7480}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: dfs
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: dfs}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dfs
spec:
  serviceName: dfs
  replicas: 3
  podManagementPolicy: Parallel # one node alone never becomes ready
  selector:
    matchLabels: {app: dfs}
  template:
    metadata:
      labels: {app: dfs}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false # they would set variables named DFS_…, which dfsnode reads as options
      terminationGracePeriodSeconds: 60
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: dfs}
      containers:
        - name: dfsnode
          image: dfs:0.6.0
          command: [dfsnode]
          args:
            - --name=$(POD_NAME)
            - --listen=[$(POD_IP)]:7400
            - --metrics=[$(POD_IP)]:7490
            - --join=dfs-0.dfs,dfs-1.dfs,dfs-2.dfs
            - --bootstrap-expect=3
            - --tls-dir=/etc/dfs/tls
            - --dir=/var/lib/dfs/data
            - --memory=1536MiB
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: DFS_ADDR # for the probes
              value: "[$(POD_IP)]:7400"
          ports:
            - {name: rpc, containerPort: 7400}
            - {name: http, containerPort: 7480}
            - {name: metrics, containerPort: 7490}
          startupProbe: # a rollout or a drain goes on only when the cluster can spare another node
            exec: {command: [dfs, node, ok-to-stop, --each, --tls-dir=/etc/dfs/tls]}
            timeoutSeconds: 3600 # it reads the records of all blobs
            failureThreshold: 1000000000 # the node works meanwhile, and a restart would not help
          readinessProbe: # with TLS, /readyz needs a certificate, and the kubelet has none
            exec: {command: [dfs, status, --ready, --tls-dir=/etc/dfs/tls, --timeout=4s]}
            timeoutSeconds: 5
            # Mounts get 30 s to find a restarted node before the next one stops; the kubelet may run one probe early.
            # minReadySeconds would not do: drains ignore it, and so do rollouts with Parallel in older versions.
            periodSeconds: 10
            successThreshold: 5
          resources:
            requests: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/dfs}
            - {name: tls, mountPath: /etc/dfs/tls, readOnly: true}
      volumes:
        - name: tls
          secret: {secretName: dfs-node, defaultMode: 256}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 100Gi}
