{{- include "skein.addDefaults" . }}
{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "skein.name" . }}
  labels: {{- include "skein.labels" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  # The alerts expect the job "skein".
  jobLabel: app.kubernetes.io/name
  # The headless Service also lists the pods that are not ready.
  selector:
    matchLabels: {{- include "skein.labels" . | nindent 6 }}
      app.kubernetes.io/component: pods
  endpoints:
    - port: http
      authorization:
        credentials: {name: {{ quote .Values.passwordSecret }}, key: password}
      {{- with .Values.tls.secret }}
      scheme: https
      tlsConfig:
        serverName: {{ $.Values.serviceMonitor.serverName | default (include "skein.name" $) | quote }}
        ca:
          secret: {name: {{ quote . }}, key: ca.crt}
      {{- end }}
{{- end }}
