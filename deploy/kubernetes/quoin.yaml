# Three nodes: kubectl apply --filename deploy/kubernetes/quoin.yaml
# Put your image and your storage in, and create the Secret `quoin` first (docs/operate/kubernetes.md). No pod starts without it.
apiVersion: v1
kind: ConfigMap
metadata: { name: quoin }
data:
  quoin.yaml: |
    node: { dataDir: /var/lib/quoin/data }
    listen: { resp: 0.0.0.0:7001, http: 0.0.0.0:8001, grpc: 0.0.0.0:9001 }
    # After an update the nodes can go back for a day (docs/operate/updates.md).
    cluster: { raiseLevelAfter: 24h }
    log: { format: json }
---
# The names of the pods. The nodes must find each other before they are ready.
apiVersion: v1
kind: Service
metadata: { name: quoin, labels: { app: quoin } }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: quoin }
  ports:
    - { name: resp, port: 7001 }
    - { name: http, port: 8001 }
    - { name: grpc, port: 9001 }
    - { name: sentinel, port: 26379 }
---
# For clients: any node that is ready answers for every key.
apiVersion: v1
kind: Service
metadata: { name: quoin-clients, labels: { app: quoin } }
spec:
  selector: { app: quoin }
  ports:
    - { name: resp, port: 7001 }
    - { name: http, port: 8001 }
    - { name: grpc, port: 9001 }
    - { name: sentinel, port: 26379 }
---
# Kubernetes empties a machine only while all other pods are ready.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: quoin }
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: quoin } }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: quoin }
spec:
  serviceName: quoin
  replicas: 3
  # One node alone is never ready: the first ones wait for each other.
  podManagementPolicy: Parallel
  # A new image replaces one pod after the other, each when the one before is ready again.
  updateStrategy: { type: RollingUpdate }
  selector: { matchLabels: { app: quoin } }
  template:
    metadata:
      # Prometheus scrapes the pods with deploy/prometheus/kubernetes.yaml. A scrape by annotations would lack the login, and
      # the job name that the alerts use.
      labels: { app: quoin }
    spec:
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      # Each node on another machine, where there are as many.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: { matchLabels: { app: quoin } }
      containers:
        - name: quoin
          image: registry.example/quoin # made with deploy/docker/Dockerfile
          env:
            - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            # A pod that returns after scaling down finds the data of a removed node on its volume. It then joins as a new node.
            # This is `--rejoin` as a variable, because Quoin 0.3 refuses the option and must start when you go back.
            - { name: QUOIN_REJOIN, valueFrom: { fieldRef: { fieldPath: metadata.uid } } }
            # Pods that have lost their volumes wait for the one that has the data, and form no second cluster.
            # This is `cluster.founding` as a variable, because Quoin 0.5 refuses the key.
            - { name: QUOIN_FOUNDING, value: all }
            # This is `listen.sentinel` (docs/start/failover.md), as a variable for the same reason.
            - { name: QUOIN_SENTINEL, value: '0.0.0.0:26379' }
            # The nodes prove this secret to each other. It is `cluster.secret`, as a variable because Quoin 0.9 refuses the key.
            - { name: QUOIN_CLUSTER_SECRET, valueFrom: { secretKeyRef: { name: quoin, key: cluster-secret } } }
            - { name: QUOIN_ADMIN_PASSWORD, valueFrom: { secretKeyRef: { name: quoin, key: admin-password } } }
            - { name: QUOIN_PROMETHEUS_PASSWORD, valueFrom: { secretKeyRef: { name: quoin, key: prometheus-password } } }
          args:
            - start
            - --restart
            - --config=/etc/quoin/quoin.yaml
            - --set
            - node.id=$(POD)
            - advertise=$(POD).quoin.$(NAMESPACE).svc
            # Only the first nodes. A further one, after `kubectl scale`, joins their cluster.
            - cluster.join=quoin-0.quoin.$(NAMESPACE).svc:9001,quoin-1.quoin.$(NAMESPACE).svc:9001,quoin-2.quoin.$(NAMESPACE).svc:9001
            # The node replaces these variables itself, so no password is on a command line.
            - >-
              security.users=[
              { name: admin, password: "${QUOIN_ADMIN_PASSWORD}", rules: "~* &* +@all" },
              { name: prometheus, password: "${QUOIN_PROMETHEUS_PASSWORD}", rules: "+info %R~queue:*" }]
          ports:
            - { name: resp, containerPort: 7001 }
            - { name: http, containerPort: 8001 }
            - { name: grpc, containerPort: 9001 }
            - { name: sentinel, containerPort: 26379 }
          # With the header Quoin-Probe, the probes need neither TLS nor a client certificate.
          startupProbe:
            httpGet: { path: /healthz, port: http, httpHeaders: [{ name: Quoin-Probe, value: '1' }] }
            periodSeconds: 2
            # A node with many keys in memory reads them before it opens its ports.
            failureThreshold: 900
          livenessProbe:
            httpGet: { path: /healthz, port: http, httpHeaders: [{ name: Quoin-Probe, value: '1' }] }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http, httpHeaders: [{ name: Quoin-Probe, value: '1' }] }
            periodSeconds: 1
            timeoutSeconds: 2
          # The services stop sending new connections to a pod a moment after it was told to end.
          lifecycle: { preStop: { exec: { command: [sleep, '5'] } } }
          # One core for each node; docs/operate/production.md has the memory for a number of keys.
          # The memory limit is the node's budget (docs/operate/memory.md). What the node leaves free caches its files.
          resources:
            requests: { cpu: '1', memory: 2Gi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/quoin }
            - { name: configuration, mountPath: /etc/quoin, readOnly: true }
            - { name: temporary, mountPath: /tmp }
      volumes:
        - { name: configuration, configMap: { name: quoin } }
        - { name: temporary, emptyDir: {} }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 20Gi } } }
