{{/* The name is kept short enough for the suffixes that Kubernetes appends to a StatefulSet's name. */}}
{{- define "skein.name" -}}
{{ ternary .Release.Name (printf "%s-skein" .Release.Name) (contains "skein" .Release.Name) | trunc 52 | trimSuffix "-" }}
{{- end }}

{{- define "skein.labels" -}}
app.kubernetes.io/name: skein
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}
