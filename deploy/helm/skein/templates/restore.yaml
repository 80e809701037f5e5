{{- /*
The job that replaces the data of the first server. It is no part of a release, whose later upgrades and rollbacks would repeat the restore.
The operator renders it with `helm template`, in which `lookup` finds nothing, not even an empty list.
*/}}
{{- include "skein.addDefaults" . }}
{{- if .Values.restore.args }}
{{- if lookup "v1" "ConfigMap" .Release.Namespace "" }}
  {{- fail "restore.args is only for `helm template --show-only templates/restore.yaml`. See docs/guide/deployment.md." }}
{{- end }}
{{- $claim := printf "data-%s-0" (include "skein.name" .) }}
{{- $stores := include "skein.stores" . | fromJsonArray }}
{{- $config := index (include (print .Template.BasePath "/configmap.yaml") . | fromYaml).data "skein.conf" }}
{{- $command := list "skein" "restore" }}
{{- range $name := list "dir" "databases" "appenddirname" "appendfilename" "dbfilename" "string-compression" }}
  {{- with include "skein.setting" (list $config $name) }}{{ $command = concat $command (list (print "--" $name) .) }}{{ end }}
{{- end }}
{{- if .Values.restore.newVolume }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $claim }}
  labels: {{- include "skein.labels" . | nindent 4 }}
spec: {{- include "skein.claim" .Values.storage | nindent 2 }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "skein.nameWith" (list . "restore") }}
  labels: {{- include "skein.labels" . | nindent 4 }}
spec:
  backoffLimit: 0
  # A job that waits for a running server and is forgotten must not replace the data when that server restarts days later.
  activeDeadlineSeconds: 21600
  template:
    metadata:
      labels: {{- include "skein.backupLabels" (list . "restore") | nindent 8 }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- include "skein.pod" . | nindent 6 }}
      restartPolicy: Never
      affinity:
        {{- include "skein.nodeAffinity" . | nindent 8 }}
        {{- if $stores }}{{ include "skein.besideStores" . | nindent 8 }}{{ end }}
        # Pods on one node can share a ReadWriteOnce volume. This keeps the job and a server from using it at the same time.
        podAntiAffinity: {{- include "skein.labels" . | include "skein.nodesOf" | nindent 10 }}
      containers:
        - name: restore
          {{- include "skein.container" . | nindent 10 }}
          command: {{ toJson $command }}
          args: {{ toStrings .Values.restore.args | toJson }}
          # Replaying an archive needs as much memory as the server.
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /data}
            {{- range $stores }}
            - {name: {{ . }}, mountPath: /{{ . }}, readOnly: true}
            {{- end }}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: {{ $claim }} }
        {{- range $stores }}
        - {{- include "skein.storeVolume" (list $ .) | nindent 10 }}
        {{- end }}
        - name: tmp
          emptyDir: {}
{{- end }}
