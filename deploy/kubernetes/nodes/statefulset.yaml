apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: holdfast
  labels: {app: holdfast}
spec:
  serviceName: holdfast-nodes
  replicas: 3
  # Start all pods together, because no node can become ready on its own.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: holdfast}
  template:
    metadata:
      labels: {app: holdfast}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "3000"
        prometheus.io/path: /metrics
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # Allow 5 seconds for the preStop hook, 8 seconds for in-flight requests, and a margin.
      terminationGracePeriodSeconds: 20
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      # Put each pod on a different machine if there are enough machines, so that one machine
      # failure does not take down two of the three nodes. This applies only when a pod is
      # scheduled; see docs/kubernetes.md#drain-a-machine.
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor # ignore machines whose taints exclude these pods
          labelSelector:
            matchLabels: {app: holdfast}
      containers:
        - name: holdfast
          image: holdfast # kustomization.yaml sets the registry and the tag
          imagePullPolicy: IfNotPresent
          args: [serve]
          env:
            # The names of the headless Service and of this StatefulSet; see names.yaml. Kubernetes
            # expands $(NAME) only if NAME is defined earlier in this list.
            - {name: SERVICE, value: holdfast-nodes}
            - {name: SET, value: holdfast}
            - {name: SCHEME, value: http}
            - name: NODE_ID
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - {name: HOST, value: 0.0.0.0}
            - {name: PORT, value: "3000"}
            - {name: PEER_ADDR, value: "$(NODE_ID).$(SERVICE):7000"}
            - {name: PEER_LISTEN, value: "0.0.0.0:7000"}
            # Anyone who can reach the pods has full access. The overlay in ../tls replaces these two
            # settings with TLS and access tokens.
            - {name: INSECURE, value: "true"}
            - {name: PEER_INSECURE, value: "true"}
            - {name: JOIN, value: "$(SCHEME)://$(SET)-0.$(SERVICE):3000,$(SCHEME)://$(SET)-1.$(SERVICE):3000,$(SCHEME)://$(SET)-2.$(SERVICE):3000"}
            # This node creates the cluster once all nodes in JOIN are running and none belongs to one.
            - {name: FIRST_NODE, value: "$(SET)-0"}
            # Uncomment the next line to serve Redis clients through the Service, on port 6380.
            # - {name: REDIS_LISTEN, value: "0.0.0.0:6380"}
            - {name: DATA_DIR, value: /data}
            - {name: LOG_FORMAT, value: json}
            # These two settings make a node reject connections before it runs out of memory. Change
            # them in proportion to the memory limit below.
            - {name: MAX_CONNECTIONS, value: "5000"}
            - {name: GOMEMLIMIT, value: 900MiB}
          ports:
            - {name: http, containerPort: 3000}
            - {name: peer, containerPort: 7000}
            - {name: redis, containerPort: 6380}
          # A node accepts no new connections after SIGTERM, so give the Service time to stop routing
          # to it first. The sleep action requires Kubernetes 1.30.
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          # A node is live as soon as it listens on its port. It becomes ready after it has loaded
          # its state and joined the cluster.
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 10
            timeoutSeconds: 3
            failureThreshold: 3
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 2
          resources:
            requests: {cpu: 250m, memory: 128Mi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
  volumeClaimTemplates:
    - metadata:
        name: data
        labels: {app: holdfast}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 2Gi}
