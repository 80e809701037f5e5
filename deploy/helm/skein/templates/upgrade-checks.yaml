{{- /*
Rejects an upgrade that would harm the running release. Renders no resources. `helm upgrade --set …` discards all earlier values, so the new
configuration is compared with the one in the cluster. `helm template` has no access to the cluster, so it checks nothing.
*/}}

{{- /* Takes a list of a configuration text and a setting name. Returns the setting's last value, or an empty string if it is not set. */}}
{{- define "skein.setting" -}}
{{- $lines := regexFindAll (printf "(?mi)^ *%s +.*$" (index . 1)) (index . 0) -1 }}
{{- if $lines }}{{ regexReplaceAll "^ *\\S+ +" (last $lines) "" | trim }}{{ end }}
{{- end }}

{{- $name := include "skein.name" . }}
{{- $running := lookup "v1" "ConfigMap" .Release.Namespace $name }}
{{- $pods := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- if $running }}
  {{- $wanted := include (print .Template.BasePath "/configmap.yaml") . | fromYaml }}
  {{- $old := dict }}
  {{- $new := dict }}
  {{- range list "raft-peers" "tls-port" "tls-auth-clients" }}
    {{- $_ := set $old . (include "skein.setting" (list (index $running.data "skein.conf") .)) }}
    {{- $_ := set $new . (include "skein.setting" (list (index $wanted.data "skein.conf") .)) }}
  {{- end }}
  {{- $advice := "To keep the earlier values, pass them again or add --reuse-values." }}
  {{- $members := get $old "raft-peers" | splitList "," | compact | len }}

  {{- if ne (get $old "raft-peers") (get $new "raft-peers") }}
    {{- $now := eq $members 0 | ternary "one server (raft.enabled=false)" (printf "a group (raft.enabled=true, raft.members=%d)" $members) }}
    {{- fail (printf "This release is %s, and an upgrade cannot change its members. %s For other members, restore a backup into a new release." $now $advice) }}
  {{- end }}
  {{- if and $members (ne (get $old "tls-port") (get $new "tls-port")) }}
    {{- fail (printf "A group cannot turn TLS on or off (tls.secret): its members would not understand each other. %s" $advice) }}
  {{- end }}

  {{- $risks := list }}
  {{- if and (get $old "tls-port") (has (get $new "tls-port") (list "" "0")) (ne (get $old "tls-port") "0") }}
    {{- $risks = append $risks (printf "This upgrade turns TLS off (tls.secret). %s" $advice) }}
  {{- else if and (eq (get $old "tls-auth-clients") "yes") (ne (get $new "tls-auth-clients") "yes") }}
    {{- $risks = append $risks (printf "After this upgrade clients need no certificate (tls.authClients). %s" $advice) }}
  {{- end }}
  {{- $ready := dig "status" "readyReplicas" 0 $pods | int }}
  {{- if lt $ready $members }}
    {{- $risks = append $risks (printf "Only %d of %d members are ready, so the restart of another one may cost the majority." $ready $members) }}
  {{- end }}
  {{- /* The confirmation is tied to the revision number, so that a later upgrade which reuses it is checked again. */}}
  {{- if and $risks (ne (int .Values.confirmRevision) .Release.Revision) }}
    {{- fail (printf "%s To upgrade all the same, add --set confirmRevision=%d" (join " " $risks) .Release.Revision) }}
  {{- end }}
{{- end }}
