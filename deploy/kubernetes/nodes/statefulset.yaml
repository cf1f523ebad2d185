apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: holdfast
  labels: {app: holdfast}
spec:
  serviceName: holdfast-nodes
  replicas: 3
  # No node is ready before two of them run, so all start at once.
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
      # 5 seconds of sleep, 8 for running requests, and a reserve.
      terminationGracePeriodSeconds: 20
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      # Each node on a machine of its own, if there are enough: the loss of one machine must
      # not take two of three nodes.
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor # machines that take no pods do not count
          labelSelector:
            matchLabels: {app: holdfast}
      containers:
        - name: holdfast
          image: holdfast # kustomization.yaml says where it is
          imagePullPolicy: IfNotPresent
          args: [serve]
          env:
            # The Service of the nodes, and this StatefulSet; see names.yaml. Kubernetes replaces $(NAME) only below NAME in this
            # list.
            - {name: SERVICE, value: holdfast-nodes}
            - {name: SET, value: holdfast}
            - {name: SCHEME, value: http}
            - name: NODE_ID
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - {name: HOST, value: 0.0.0.0}
            - {name: PORT, value: "3000"}
            - {name: PEER_ADDR, value: "$(NODE_ID).$(SERVICE):7000"}
            - {name: PEER_LISTEN, value: "0.0.0.0:7000"}
            # Everyone who reaches the pods can do everything. ../tls replaces these two
            # settings.
            - {name: INSECURE, value: "true"}
            - {name: PEER_INSECURE, value: "true"}
            - {name: JOIN, value: "$(SCHEME)://$(SET)-0.$(SERVICE):3000,$(SCHEME)://$(SET)-1.$(SERVICE):3000,$(SCHEME)://$(SET)-2.$(SERVICE):3000"}
            # It begins the cluster once all nodes in JOIN run, and none of them is in one.
            - {name: FIRST_NODE, value: "$(SET)-0"}
            # Uncomment the next line to serve Redis clients through the Service, on port 6380.
            # - {name: REDIS_LISTEN, value: "0.0.0.0:6380"}
            - {name: DATA_DIR, value: /data}
            - {name: LOG_FORMAT, value: json}
          ports:
            - {name: http, containerPort: 3000}
            - {name: peer, containerPort: 7000}
            - {name: redis, containerPort: 6380}
          # A stopping node accepts no connections, so traffic must stop before the
          # signal. Needs Kubernetes 1.30.
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          # A node is alive as soon as it has its port. It is ready later: it must read
          # its state and join the cluster.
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
