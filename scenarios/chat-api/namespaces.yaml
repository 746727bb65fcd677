# The chat application in three namespaces, for a cluster with three zones: a proxy on each Kubernetes node, the API,
# and PostgreSQL under Patroni. The cluster needs the image firedrill/patroni, and the programs as ConfigMaps:
#
#   kubectl apply -f scenarios/chat-api/namespaces.yaml
#   for n in ingress app data; do kubectl -n chat-$n create configmap chat --from-file scenarios/chat-api; done
apiVersion: v1
kind: Namespace
metadata: {name: chat-ingress}
---
apiVersion: v1
kind: Service
metadata: {name: proxy, namespace: chat-ingress}
spec:
  selector: {app: proxy}
  ports: [{name: http, port: 80, targetPort: 8080}]
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: proxy, namespace: chat-ingress}
spec:
  selector: {matchLabels: {app: proxy}}
  template:
    metadata: {labels: {app: proxy}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: proxy
          image: firedrill/patroni
          imagePullPolicy: IfNotPresent
          command: [/chat/lb, "0.0.0.0:8080", "api.chat-app.svc.cluster.local:8080"]
          ports: [{containerPort: 8080}]
          readinessProbe: {httpGet: {path: /health, port: 8080}, periodSeconds: 2}
          volumeMounts: [{name: programs, mountPath: /chat}]
      volumes: [{name: programs, configMap: {name: chat, defaultMode: 493}}]    # rwxr-xr-x
---
apiVersion: v1
kind: Namespace
metadata: {name: chat-app}
---
apiVersion: v1
kind: Service
metadata: {name: api, namespace: chat-app}
spec:
  selector: {app: api}
  ports: [{name: http, port: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: api, namespace: chat-app}
spec:
  replicas: 3
  selector: {matchLabels: {app: api}}
  template:
    metadata: {labels: {app: api}}
    spec:
      terminationGracePeriodSeconds: 1
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: DoNotSchedule
          labelSelector: {matchLabels: {app: api}}
      containers:
        - name: api
          image: firedrill/patroni
          imagePullPolicy: IfNotPresent
          command: [/chat/api.py, "0.0.0.0:8080", "pg-primary.chat-data:5432"]
          ports: [{containerPort: 8080}]
          readinessProbe: {httpGet: {path: /health, port: 8080}, periodSeconds: 2}
          volumeMounts: [{name: programs, mountPath: /chat}]
      volumes: [{name: programs, configMap: {name: chat, defaultMode: 493}}]
---
apiVersion: v1
kind: Namespace
metadata: {name: chat-data}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: patroni, namespace: chat-data}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: patroni, namespace: chat-data}
rules:
  - {apiGroups: [""], resources: [configmaps], verbs: [create, get, list, patch, update, watch]}
  - {apiGroups: [""], resources: [pods], verbs: [get, list, patch, update, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: patroni, namespace: chat-data}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: patroni}
subjects: [{kind: ServiceAccount, name: patroni, namespace: chat-data}]
---
apiVersion: v1
kind: Service
metadata: {name: pg-primary, namespace: chat-data}
spec:
  selector: {app: pg, role: master}     # Patroni 4 writes `primary`
  ports: [{name: sql, port: 5432}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: pg, namespace: chat-data}
spec:
  serviceName: pg
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: pg}}
  template:
    metadata: {labels: {app: pg, cluster-name: chat}}
    spec:
      serviceAccountName: patroni
      terminationGracePeriodSeconds: 5
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: DoNotSchedule
          labelSelector: {matchLabels: {app: pg}}
      containers:
        - name: pg
          image: firedrill/patroni
          imagePullPolicy: IfNotPresent
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
          command: [/chat/pg, $(POD), ., kubernetes, "0.0.0.0:5432", "$(IP):5432", "0.0.0.0:8008", "$(IP):8008"]
          ports: [{containerPort: 5432}, {containerPort: 8008}]
          readinessProbe: {httpGet: {path: /health, port: 8008}, periodSeconds: 2}
          volumeMounts: [{name: programs, mountPath: /chat}, {name: data, mountPath: /var/lib/postgresql}]
      volumes:
        - {name: programs, configMap: {name: chat, defaultMode: 493}}
        # A killed pod loses its data, and its replacement copies that of the new primary.
        - {name: data, emptyDir: {}}
