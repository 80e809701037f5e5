{{/* What all pods of the chart have in common. */}}
{{- define "skein.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with .Values.serviceAccountName }}
serviceAccountName: {{ quote . }}
{{- end }}
securityContext: {{- include "skein.podSecurity" . | nindent 2 }}
{{- end }}

{{- define "skein.container" -}}
image: "{{ required "Set image.repository: no image is published yet" .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
{{- with .Values.image.pullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* Takes the labels of some pods. Returns an affinity or anti-affinity to their nodes. */}}
{{- define "skein.nodesOf" -}}
requiredDuringSchedulingIgnoredDuringExecution:
  - topologyKey: kubernetes.io/hostname
    labelSelector:
      matchLabels: {{- . | nindent 8 }}
{{- end }}

{{/* The value `affinity`. The members of a group also avoid each other's nodes. */}}
{{- define "skein.serverAffinity" -}}
{{- $affinity := .Values.affinity | default dict | deepCopy }}
{{- if .Values.raft.enabled }}
  {{- $anti := $affinity.podAntiAffinity | default dict }}
  {{- range $kind, $terms := include "skein.labels" . | include "skein.nodesOf" | fromYaml }}
    {{- $_ := set $anti $kind (concat $terms (get $anti $kind | default list)) }}
  {{- end }}
  {{- $_ := set $affinity "podAntiAffinity" $anti }}
{{- end }}
{{- toJson $affinity }}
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
    {{- with .Values.usersSecret }}
    - secret:
        name: {{ quote . }}
        items: [{key: users.acl, path: users.acl}]
    {{- end }}
    {{- with .Values.tls.secret }}
    - secret:
        name: {{ quote . }}
        items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}, {key: ca.crt, path: ca.crt}]
    {{- end }}
{{- end }}

{{/* Takes values with `size` and `className`. Returns the spec of a claim. */}}
{{- define "skein.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .className }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests:
    storage: {{ .size }}
{{- end }}
