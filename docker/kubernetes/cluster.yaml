# A cluster of three nodes (docs/users/cluster.md), instead of server.yaml.  The cluster needs an etcd, but not that of Kubernetes.
apiVersion: v1
kind: ConfigMap
metadata:
  name: knarr
data:
  ov.conf: |
    {
      "server": { "host": "0.0.0.0", "root_api_key": "$KNARR_ROOT_KEY" },
      "s3_api": {
        "listen": "0.0.0.0:9000",
        "keys": [{ "access_key": "knarr", "secret_key_file": "/etc/knarr/s3.key", "buckets": ["*"] }]
      },
      "storage": {
        "workspace": "/var/lib/knarr",
        "agfs": {
          "knarr": {
            "cluster": {
              "name": "files",
              "etcd": ["http://ETCD-0:2379", "http://ETCD-1:2379", "http://ETCD-2:2379"],
              "nodes": ["knarr-0=knarr-0.knarr-nodes", "knarr-1=knarr-1.knarr-nodes", "knarr-2=knarr-2.knarr-nodes"],
              "key_file": "/etc/knarr/cluster.key"
            }
          }
        }
      }
    }
---
apiVersion: v1
kind: Service # for clients: only the leader is ready
metadata:
  name: knarr
spec:
  selector: { app: knarr }
  ports:
    - { name: http, port: 1933 }
    - { name: s3, port: 9000 }
---
apiVersion: v1
kind: Service # the names of the nodes
metadata:
  name: knarr-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true # else a standby would have no name
  selector: { app: knarr }
  ports:
    - { name: standbys, port: 1936 }
    - { name: commands, port: 1937 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: knarr
spec:
  serviceName: knarr-nodes
  replicas: 3
  # A start in order and a rolling update would wait forever for a standby to become ready.
  podManagementPolicy: Parallel
  updateStrategy: { type: OnDelete }
  selector:
    matchLabels: { app: knarr }
  template:
    metadata:
      labels: { app: knarr }
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - { topologyKey: kubernetes.io/hostname, labelSelector: { matchLabels: { app: knarr } } }
      enableServiceLinks: false
      terminationGracePeriodSeconds: 20
      securityContext:
        runAsNonRoot: true
        runAsUser: 1934
        runAsGroup: 1934
        fsGroup: 1934
        fsGroupChangePolicy: OnRootMismatch # else each start would change the modes of all files
        seccompProfile: { type: RuntimeDefault }
      initContainers:
        - name: keys
          image: busybox:stable
          command: [sh, -euc, "umask 077; cp -L /secrets/* /etc/knarr/"]
          securityContext: &confined
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: keys, mountPath: /etc/knarr }
            - { name: secrets, mountPath: /secrets }
      containers:
        - name: knarrd
          image: REGISTRY/knarr:0.9.0
          securityContext: *confined
          env:
            - { name: KNARR_ROOT_KEY, valueFrom: { secretKeyRef: { name: knarr-cluster, key: http.key } } }
          # No liveness probe: `knarr health` asks the leader, so an outage of etcd would restart all nodes.
          readinessProbe:
            httpGet: { path: /ready, port: 1933 }
            periodSeconds: 1
            timeoutSeconds: 3
            failureThreshold: 1
          resources:
            requests: { cpu: 500m, memory: 256Mi }
          volumeMounts:
            - { name: data, mountPath: /var/lib/knarr }
            - { name: conf, mountPath: /etc/openviking }
            - { name: keys, mountPath: /etc/knarr }
      volumes:
        - { name: conf, configMap: { name: knarr } }
        - { name: keys, emptyDir: { medium: Memory } }
        - { name: secrets, secret: { secretName: knarr-cluster } }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 100Gi } }
