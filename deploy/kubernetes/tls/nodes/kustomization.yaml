# An overlay for ../../nodes that adds TLS for clients, mutual TLS between nodes, and access tokens.
# The files come from the Secret that you create in docs/kubernetes.md. Apply this directory for the
# first deployment and after every change.
resources:
  - ../../nodes
patches:
  - target: {kind: StatefulSet, name: holdfast}
    patch: |
      apiVersion: apps/v1
      kind: StatefulSet
      metadata:
        name: holdfast
      spec:
        template:
          metadata:
            annotations:
              prometheus.io/scheme: https
          spec:
            containers:
              - name: holdfast
                env:
                  - {name: INSECURE, $patch: delete}
                  - {name: PEER_INSECURE, $patch: delete}
                  - {name: TLS_CERT, value: /secret/server.pem}
                  - {name: TLS_KEY, value: /secret/server-key.pem}
                  - {name: AUTH_FILE, value: /secret/auth.json}
                  - {name: PEER_CERT, value: /secret/peer.pem}
                  - {name: PEER_KEY, value: /secret/peer-key.pem}
                  - {name: PEER_CA, value: /secret/peer-ca.pem}
                  - {name: SCHEME, value: https}
                  - {name: JOIN_CA, value: /secret/ca.pem}
                  - name: JOIN_TOKEN
                    valueFrom: {secretKeyRef: {name: holdfast, key: node.token}}
                # If you add TLS_CLIENT_CA, set TLS_CLIENT_AUTH to optional, because the probes do not
                # present a client certificate.
                livenessProbe:
                  httpGet: {scheme: HTTPS}
                readinessProbe:
                  httpGet: {scheme: HTTPS}
                volumeMounts:
                  - {name: secret, mountPath: /secret, readOnly: true}
            volumes:
              - name: secret
                secret: {secretName: holdfast, defaultMode: 0440}
