{{- include "skein.addDefaults" . }}
{{- if .Values.backup.enabled }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "skein.nameWith" (list . "backup") }}
  labels: {{- include "skein.labels" . | nindent 4 }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        metadata:
          labels: {{- include "skein.backupLabels" (list . "job") | nindent 12 }}
            {{- with .Values.podLabels }}{{ toYaml . | nindent 12 }}{{ end }}
        spec:
          {{- include "skein.pod" . | nindent 10 }}
          restartPolicy: Never
          affinity: {{- include "skein.besideStores" . | nindent 12 }}
          containers:
            - name: backup
              {{- include "skein.container" . | nindent 14 }}
              command: [sh, -ec]
              args:
                - >-
                  rm -f /backup/temp-*;
                  exec skein backup "/backup/$(LC_ALL=C date +%a).rdb" {{ include "skein.connection" . }}
              resources: {{ toJson .Values.backup.resources }}
              volumeMounts:
                - {name: backup, mountPath: /backup}
                - {name: secrets, mountPath: /run/secrets, readOnly: true}
          volumes:
            - {{- include "skein.storeVolume" (list . "backup") | nindent 14 }}
            - name: secrets
              {{- include "skein.secrets" . | nindent 14 }}
{{- end }}
