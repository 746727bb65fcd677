# The site of compose.yaml on Kubernetes. The cluster needs the image firedrill/patroni, a volume and two ConfigMaps.
# `tests/lab/sites chat` creates them in the lab.
#
#   kubectl create namespace chat
#   kubectl -n chat create configmap programs --from-file scenarios/chat-api --from-file scenarios/datacenters/ops
#   kubectl -n chat create configmap site --from-literal PRIMARY= --from-literal DATABASE=db --from-literal PEER=ADDRESS
#   kubectl apply -f scenarios/sites/kubernetes.yaml
#
# PEER is the address of the other site. In the standby's site, so are PRIMARY and DATABASE. PostgreSQL asks for no
# password here: let a load balancer forward to the node ports only in a private network.
apiVersion: v1
kind: Service
metadata: {name: api, namespace: chat}
spec:
  type: NodePort
  externalTrafficPolicy: Local    # keeps the caller's address
  selector: {app: api}
  ports: [{name: http, port: 8080, nodePort: 30080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: api, namespace: chat}
spec:
  selector: {matchLabels: {app: api}}
  template:
    metadata: {labels: {app: api}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: api
          image: firedrill/patroni
          imagePullPolicy: IfNotPresent
          command: [/chat/api.py, "0.0.0.0:8080", $(DATABASE)]
          envFrom: [{configMapRef: {name: site}}]
          env: [{name: DATABASE_FILE, value: /state/database}]
          ports: [{containerPort: 8080}]
          readinessProbe: {httpGet: {path: /health, port: 8080}, periodSeconds: 2}
          volumeMounts:
            - {name: programs, mountPath: /chat}
            - {name: programs, mountPath: /usr/local/bin/ops, subPath: ops}
            - {name: state, mountPath: /state}
      volumes:
        - {name: programs, configMap: {name: programs, defaultMode: 493}}    # rwxr-xr-x
        # `ops use` lasts as long as the pod. Its replacement starts with DATABASE again.
        - {name: state, emptyDir: {}}
---
apiVersion: v1
kind: Service
metadata: {name: db, namespace: chat}
spec:
  type: NodePort
  externalTrafficPolicy: Local
  selector: {app: db}
  ports: [{name: sql, port: 5432, nodePort: 30432}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db, namespace: chat}
spec:
  serviceName: db
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 5
      # PostgreSQL refuses a data folder that its group may write to, so only a new volume is changed.
      securityContext: {fsGroup: 5432, fsGroupChangePolicy: OnRootMismatch}
      containers:
        - name: db
          image: firedrill/patroni
          imagePullPolicy: IfNotPresent
          command: [ops, serve, $(PRIMARY)]
          envFrom: [{configMapRef: {name: site}}]
          env: [{name: PGDATA, value: /var/lib/postgresql/data}]
          ports: [{containerPort: 5432}]
          # After SIGTERM, it would wait for its clients, and be killed before its standby has the last writes.
          lifecycle: {preStop: {exec: {command: [pg_ctl, stop, --mode=fast]}}}
          readinessProbe: {tcpSocket: {port: 5432}, periodSeconds: 2}
          volumeMounts:
            - {name: programs, mountPath: /usr/local/bin/ops, subPath: ops}
            - {name: data, mountPath: /var/lib/postgresql}
      volumes: [{name: programs, configMap: {name: programs, defaultMode: 493}}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
