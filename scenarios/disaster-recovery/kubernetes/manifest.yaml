# One Redis server, for redis-copy.yaml. Build its image with: scenarios/images/build redis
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
          command: [redis-server, --protected-mode, "no"]
