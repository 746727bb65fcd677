# The API of scenarios/chat-api in front of a cluster of CloudNativePG, with the operator's default timings.
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata: {name: pg}
spec:
  instances: 3
  imageName: lab.local/postgresql:15
  bootstrap: {initdb: {database: chat, owner: chat}}
  postgresql: {synchronous: {method: any, number: 1}}
  affinity: {podAntiAffinityType: required}
  storage: {size: 1Gi, storageClass: local}
---
apiVersion: v1
kind: Service
metadata: {name: api}
spec:
  selector: {app: api}
  ports: [{name: http, port: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: api}
spec:
  replicas: 3
  selector: {matchLabels: {app: api}}
  template:
    metadata: {labels: {app: api}}
    spec:
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: api}}
      containers:
        - name: api
          image: lab.local/postgresql:15
          command: [/chat/api.py, "0.0.0.0:8080", $(DATABASE_HOST)]
          env:
            - {name: DRAIN_SECONDS, value: "3"}
            - {name: DATABASE_HOST, valueFrom: {secretKeyRef: {name: pg-app, key: host}}}
            - {name: PGPASSWORD, valueFrom: {secretKeyRef: {name: pg-app, key: password}}}
          ports: [{containerPort: 8080}]
          readinessProbe: {httpGet: {path: /health, port: 8080}, periodSeconds: 2}
          volumeMounts: [{name: programs, mountPath: /chat}]
      volumes: [{name: programs, configMap: {name: chat, defaultMode: 493}}]    # rwxr-xr-x
