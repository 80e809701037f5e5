{{- include "skein.addDefaults" . }}
{{- $stores := include "skein.stores" . | fromJsonArray }}
{{- range $stores }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ include "skein.nameWith" (list $ .) }}
  labels: {{- include "skein.labels" $ | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
spec: {{- include "skein.claim" (get $.Values .) | nindent 2 }}
{{- end }}
{{- if $stores }}
---
# This pod keeps the backups and the archive mounted for `kubectl exec` and `kubectl cp`. It also binds their claims, which
# most storage classes do only for a pod, and for which `helm --wait` waits.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "skein.nameWith" (list . "backup") }}
  labels: {{- include "skein.labels" . | nindent 4 }}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {{- include "skein.backupLabels" (list . "tools") | nindent 6 }}
  template:
    metadata:
      labels: {{- include "skein.backupLabels" (list . "tools") | nindent 8 }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        kubectl.kubernetes.io/default-container: tools
    spec:
      {{- include "skein.pod" . | nindent 6 }}
      affinity: {{- include "skein.nodeAffinity" . | nindent 8 }}
      containers:
        # The operator's commands have a container of their own, which also runs while the archiver fails on a full disk.
        - name: tools
          {{- include "skein.container" . | nindent 10 }}
          # As PID 1, a plain `sleep` would ignore SIGTERM.
          command: [sh, -c, "trap 'exit 0' TERM; sleep infinity & wait"]
          env:
            - {name: SKEIN_AUTH_FILE, value: /run/secrets/password}
          resources: {{ toJson .Values.backup.resources }}
          volumeMounts:
            {{- range $stores }}
            - {name: {{ . }}, mountPath: /{{ . }} }
            {{- end }}
            - {name: secrets, mountPath: /run/secrets, readOnly: true}
            - {name: tmp, mountPath: /tmp}
        {{- if .Values.archive.enabled }}
        - name: archiver
          {{- include "skein.container" . | nindent 10 }}
          command: [skein, backup, --follow, /archive, --metrics-file, /tmp/archive.prom]
          args: {{ printf "--keep %s --snapshot-every %s %s" .Values.archive.keep .Values.archive.snapshotEvery (include "skein.connection" .) | splitList " " | toJson }}
          readinessProbe:
            exec:
              command: [grep, -qx, skein_archive_streaming 1, /tmp/archive.prom]
            periodSeconds: 5
            timeoutSeconds: 5
          resources: {{ toJson .Values.archive.resources }}
          volumeMounts:
            - {name: archive, mountPath: /archive}
            - {name: secrets, mountPath: /run/secrets, readOnly: true}
            - {name: tmp, mountPath: /tmp}
        {{- end }}
      volumes:
        {{- range $stores }}
        - {{- include "skein.storeVolume" (list $ .) | nindent 10 }}
        {{- end }}
        - name: secrets
          {{- include "skein.secrets" . | nindent 10 }}
        - name: tmp
          emptyDir: {}
{{- end }}
