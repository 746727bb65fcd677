# Three nodes of firedrill's embedded store, one in each zone. They run from the agent image. Each node keeps its data
# in a folder of its Kubernetes node (hostPath), so that the data outlives the pod. This assumes one Kubernetes node
# per zone: the topology spread constraint then returns the pod to the same one.
apiVersion: v1
kind: Service
metadata:
  name: store
  labels: {app: store}
spec:
  clusterIP: None
  selector: {app: store}
  # Nodes must resolve each other's names before they can become ready.
  publishNotReadyAddresses: true
  ports:
    - {name: client, port: 7000}
    - {name: peer, port: 7001}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: store
  labels: {app: store}
spec:
  serviceName: store
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: store}
  template:
    metadata:
      labels: {app: store}
    spec:
      terminationGracePeriodSeconds: 2
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {app: store}
      containers:
        - name: store
          image: firedrill/agent:0.2.0
          imagePullPolicy: IfNotPresent
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
          command: [/firedrill, store]
          args:
            - --name=$(POD)
            - --listen-client=0.0.0.0:7000
            - --listen-peer=0.0.0.0:7001
            - --member=store-0=store-0.store:7001,store-1=store-1.store:7001,store-2=store-2.store:7001
            - --data=/data/$(NAMESPACE)-$(POD)
          ports:
            - {name: client, containerPort: 7000}
            - {name: peer, containerPort: 7001}
          readinessProbe:
            tcpSocket: {port: client}
            periodSeconds: 1
          volumeMounts:
            - {name: data, mountPath: /data}
      volumes:
        - name: data
          hostPath: {path: /var/lib/firedrill-store, type: DirectoryOrCreate}
