{{- if dig "backup" "enabled" false .Values.AsMap }}
{{- $name := printf "%s-backup" (include "skein.name" . | trunc 45 | trimSuffix "-") }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}
  labels: {{- include "skein.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
spec:
  accessModes: [ReadWriteOnce]
  {{- with .Values.backup.className }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources:
    requests:
      storage: {{ .Values.backup.size }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}
  labels: {{- include "skein.labels" . | nindent 4 }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        metadata:
          # The name differs from the server's, so that the Services do not select this pod.
          labels:
            app.kubernetes.io/name: skein-backup
            app.kubernetes.io/instance: {{ .Release.Name | quote }}
            {{- with .Values.podLabels }}{{ toYaml . | nindent 12 }}{{ end }}
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
          nodeSelector: {{ toJson .Values.nodeSelector }}
          tolerations: {{ toJson .Values.tolerations }}
          securityContext: {{- include "skein.podSecurity" . | nindent 12 }}
          containers:
            - name: backup
              image: {{ include "skein.image" . }}
              command: [sh, -ec]
              args:
                - >-
                  rm -f /backup/temp-*;
                  exec skein backup "/backup/$(LC_ALL=C date +%a).rdb" -h {{ include "skein.name" . }} --password-file /run/secrets/password
                  {{- if .Values.tls.secret }} --cacert /run/secrets/ca.crt{{ end }}
                  {{- if and .Values.tls.secret .Values.tls.authClients }} --cert /run/secrets/tls.crt --key /run/secrets/tls.key{{ end }}
              resources: {{ toJson .Values.backup.resources }}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              volumeMounts:
                - {name: backup, mountPath: /backup}
                - {name: secrets, mountPath: /run/secrets, readOnly: true}
          volumes:
            - name: backup
              persistentVolumeClaim: {claimName: {{ $name }} }
            - name: secrets
              {{- include "skein.secrets" . | nindent 14 }}
{{- end }}
