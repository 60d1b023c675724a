# The server, which has the primary.  Clients reach it at port 1934, workers of all regions at 1935.
apiVersion: v1
kind: ConfigMap
metadata:
  name: knarr
data:
  ov.conf: |
    {
      "storage": {
        "workspace": "/var/lib/knarr",
        "agfs": {
          "backend": "local",
          "knarr": {
            "endpoint": "tcp://*:1934",
            "curve_dir": "/etc/knarr/clients",
            "worker_endpoint": "tcp://*:1935",
            "worker_curve_dir": "/etc/knarr/workers"
          },
          "backups": {
            "sync_type": "async",
            "items": [
              { "name": "region-b", "backend": "remote" }
            ]
          }
        }
      }
    }
---
apiVersion: v1
kind: Service
metadata:
  name: knarr
spec:
  type: LoadBalancer # or ClusterIP, if all workers are in this cluster
  selector: { app: knarr }
  ports:
    - { name: clients, port: 1934 }
    - { name: workers, port: 1935 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: knarr
spec:
  serviceName: knarr
  replicas: 1
  selector:
    matchLabels: { app: knarr }
  template:
    metadata:
      labels: { app: knarr }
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
          command:
            - sh
            - -euc
            - |
              umask 077
              mkdir -p /etc/knarr/clients /etc/knarr/workers
              cp -L /secrets/clients/* /etc/knarr/clients/
              cp -L /secrets/workers/* /etc/knarr/workers/
          securityContext: &confined
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: keys, mountPath: /etc/knarr }
            - { name: clients, mountPath: /secrets/clients }
            - { name: workers, mountPath: /secrets/workers }
      containers:
        - name: knarrd
          image: REGISTRY/knarr:0.9.0
          securityContext: *confined
          ports: [{ containerPort: 1934 }, { containerPort: 1935 }]
          # After a crash with a long journal it may take a while until it serves.
          startupProbe: &asked
            exec: { command: [knarr, health] }
            timeoutSeconds: 5
            periodSeconds: 2
            failureThreshold: 150
          readinessProbe: { <<: *asked, periodSeconds: 5, failureThreshold: 2 }
          livenessProbe: { <<: *asked, periodSeconds: 10, timeoutSeconds: 10, failureThreshold: 6 }
          resources:
            requests: { cpu: 500m, memory: 256Mi }
          volumeMounts:
            - { name: data, mountPath: /var/lib/knarr }
            - { name: conf, mountPath: /etc/openviking }
            - { name: keys, mountPath: /etc/knarr }
      volumes:
        - { name: conf, configMap: { name: knarr } }
        - { name: keys, emptyDir: { medium: Memory } }
        - { name: clients, secret: { secretName: knarr-clients } }
        - { name: workers, secret: { secretName: knarr-workers } }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 100Gi } }
