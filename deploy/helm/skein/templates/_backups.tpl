{{/* What the pods that write or read backups have in common. A store is a claim that is mounted at /backup or /archive. */}}

{{/* Returns the names of the enabled stores, as a JSON array. */}}
{{- define "skein.stores" -}}
{{- $stores := list }}
{{- range list "backup" "archive" }}
  {{- if (get $.Values .).enabled }}{{ $stores = append $stores . }}{{ end }}
{{- end }}
{{- toJson $stores }}
{{- end }}

{{/* Takes a list of the context and a store. */}}
{{- define "skein.storeVolume" -}}
name: {{ index . 1 }}
persistentVolumeClaim: {claimName: {{ include "skein.nameWith" . }} }
{{- end }}

{{/* The options with which `skein backup` reaches the server. */}}
{{- define "skein.connection" -}}
-h {{ include "skein.name" . }} --password-file /run/secrets/password
{{- if .Values.tls.secret }} --cacert /run/secrets/ca.crt{{ end }}
{{- if and .Values.tls.secret .Values.tls.authClients }} --cert /run/secrets/tls.crt --key /run/secrets/tls.key{{ end }}
{{- end }}

{{/* A job runs on the node of the pod that keeps the stores mounted, because a ReadWriteOnce volume attaches to one node. */}}
{{- define "skein.besideStores" -}}
podAffinity: {{- include "skein.backupLabels" (list . "tools") | include "skein.nodesOf" | nindent 2 }}
{{- end }}

{{/* Only this part of `affinity` applies to these pods. Its other parts describe the neighbours of a server. */}}
{{- define "skein.nodeAffinity" -}}
nodeAffinity: {{ (.Values.affinity | default dict).nodeAffinity | default dict | toJson }}
{{- end }}
