# Two Redis servers with limits, for out-of-memory.yaml. Their folders outlast a restart of the container.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: redis}
spec:
  selector:
    matchLabels: {app: redis}
  template:
    metadata:
      labels: {app: redis}
    spec:
      containers:
        - name: redis
          image: firedrill/redis
          imagePullPolicy: IfNotPresent
          command: [redis-server, --protected-mode, "no", --dir, /data, --appendonly, "yes"]
          resources:
            limits: {cpu: "1", memory: 256Mi}
            requests: {cpu: 100m, memory: 64Mi}
          volumeMounts: [{name: data, mountPath: /data}]
      volumes: [{name: data, emptyDir: {}}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: redis-snapshots}
spec:
  selector:
    matchLabels: {app: redis-snapshots}
  template:
    metadata:
      labels: {app: redis-snapshots}
    spec:
      containers:
        - name: redis
          image: firedrill/redis
          imagePullPolicy: IfNotPresent
          command: [redis-server, --protected-mode, "no", --dir, /data]
          resources:
            limits: {cpu: "1", memory: 256Mi}
            requests: {cpu: 100m, memory: 64Mi}
          volumeMounts: [{name: data, mountPath: /data}]
      volumes: [{name: data, emptyDir: {}}]
