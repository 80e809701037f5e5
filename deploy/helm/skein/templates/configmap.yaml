apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "skein.name" . }}
  labels: {{- include "skein.labels" . | nindent 4 }}
data:
  skein.conf: |
    dir /data
    appendonly yes
    bind * -::*
    http-port 8079
    http-bind * -::*
    requirepass-file /run/secrets/password
    {{- /* Not `aclfile`, with which the server would ignore the password above. */}}
    {{- if .Values.usersSecret }}
    include /run/secrets/users.acl
    {{- end }}
    {{- if .Values.tls.secret }}
    port 0
    tls-port 6379
    tls-cert-file /run/secrets/tls.crt
    tls-key-file /run/secrets/tls.key
    tls-ca-cert-file /run/secrets/ca.crt
    tls-auth-clients {{ ternary "yes" "no" .Values.tls.authClients }}
    tls-auto-reload-interval 60
    tls-cluster yes
    tls-replication yes
    http-tls yes
    {{- end }}
    {{- if .Values.raft.enabled }}
    {{- if lt (int .Values.raft.members) 3 }}{{ fail "raft.members must be at least 3: a smaller group survives no failure" }}{{ end }}
    {{- $name := include "skein.name" . }}
    {{- $peers := list }}
    {{- range until (int .Values.raft.members) }}
    {{- $peers = append $peers (printf "%s-%d.%s-pods.%s.svc" $name . $name $.Release.Namespace) }}
    {{- end }}
    raft-peers {{ join "," $peers }}
    {{- end }}
    {{- if .Values.stringCompression }}
    string-compression yes
    {{- end }}
    {{- .Values.config | default "" | nindent 4 }}
