# An autoscaler for web.yaml. Needs metrics-server. It shrinks after 15 s instead of the default 5 minutes.
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: web
  labels: {app: web}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
  minReplicas: 3
  maxReplicas: 5
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: {type: AverageValue, averageValue: 10m}
  behavior:
    scaleDown: {stabilizationWindowSeconds: 15}
