apiVersion: v1
kind: Service
metadata:
  name: {{ include "skein.name" . }}
  labels: {{- include "skein.labels" . | nindent 4 }}
spec:
  selector: {{- include "skein.labels" . | nindent 4 }}
  ports:
    - {name: redis, port: 6379, targetPort: redis}
    - {name: http, port: 8079, targetPort: http}
---
# This headless Service gives each pod a DNS name, even while the pod is not ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "skein.name" . }}-pods
  labels: {{- include "skein.labels" . | nindent 4 }}
    app.kubernetes.io/component: pods
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "skein.labels" . | nindent 4 }}
  ports:
    - {name: redis, port: 6379, targetPort: redis}
    - {name: http, port: 8079, targetPort: http}
