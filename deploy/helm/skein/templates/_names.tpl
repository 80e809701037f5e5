{{/* The name is kept short enough for the suffixes that Kubernetes appends to a StatefulSet's name. */}}
{{- define "skein.name" -}}
{{ ternary .Release.Name (printf "%s-skein" .Release.Name) (contains "skein" .Release.Name) | trunc 52 | trimSuffix "-" }}
{{- end }}

{{/* Takes a list of the context and a suffix. A CronJob's name is limited to 52 characters. */}}
{{- define "skein.nameWith" -}}
{{ include "skein.name" (index . 0) | trunc 45 | trimSuffix "-" }}-{{ index . 1 }}
{{- end }}

{{- define "skein.labels" -}}
app.kubernetes.io/name: skein
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Takes a list of the context and a component. The name differs from the server's, so that the Services do not select these pods. */}}
{{- define "skein.backupLabels" -}}
app.kubernetes.io/name: skein-backup
app.kubernetes.io/instance: {{ (index . 0).Release.Name | quote }}
app.kubernetes.io/component: {{ index . 1 }}
{{- end }}
