{{/* What the pods of the server and of the backup job have in common. */}}
{{- define "skein.image" -}}
"{{ required "Set image.repository: no image is published yet" .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
{{- end }}

{{- define "skein.podSecurity" -}}
runAsNonRoot: true
{{- if ne (toString .Values.userId) "auto" }}
{{- $id := hasKey .Values "userId" | ternary .Values.userId 1000 | int64 }}
{{- if le $id 0 }}{{ fail "userId must be a number above 0, or auto" }}{{ end }}
runAsUser: {{ $id }}
runAsGroup: {{ $id }}
fsGroup: {{ $id }}
{{- end }}
fsGroupChangePolicy: OnRootMismatch
seccompProfile: {type: RuntimeDefault}
{{- end }}

{{- define "skein.secrets" -}}
projected:
  defaultMode: 288 # 0440
  sources:
    - secret:
        name: {{ required "Set passwordSecret to the name of a Secret with the key password" .Values.passwordSecret | quote }}
        items: [{key: password, path: password}]
    {{- with .Values.tls.secret }}
    - secret:
        name: {{ quote . }}
        items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}, {key: ca.crt, path: ca.crt}]
    {{- end }}
{{- end }}
