# A worker in region B, with a volume of its own.
apiVersion: v1
kind: ConfigMap
metadata:
  name: knarr-region-b
data:
  worker.conf: |
    {
      "server": "tcp://STORAGE.EXAMPLE.COM:1935",
      "key": "/etc/knarr/region-b",
      "server_key": "/etc/knarr/server",
      "backup": {
        "name": "region-b",
        "backend": "local",
        "local": { "local_dir": "/var/lib/knarr/region-b" }
      }
    }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: knarr-region-b
spec:
  serviceName: knarr-region-b
  replicas: 1
  selector:
    matchLabels: { app: knarr-region-b }
  template:
    metadata:
      labels: { app: knarr-region-b }
    spec:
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
        - name: knarr-worker
          image: REGISTRY/knarr:0.9.0
          command: [knarr-worker, --config, /etc/openviking/worker.conf]
          securityContext: *confined
          resources:
            requests: { cpu: 250m, memory: 128Mi }
          volumeMounts:
            - { name: data, mountPath: /var/lib/knarr }
            - { name: conf, mountPath: /etc/openviking }
            - { name: keys, mountPath: /etc/knarr }
      volumes:
        - { name: conf, configMap: { name: knarr-region-b } }
        - { name: keys, emptyDir: { medium: Memory } }
        - { name: secrets, secret: { secretName: knarr-region-b } }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 100Gi } }
