{{- /*
Rejects an upgrade that would harm the running release. Renders no resources. `helm upgrade --set …` discards all earlier values, so the new
configuration is compared with the one in the cluster. `helm template` has no access to the cluster, so it checks nothing.
*/}}

{{- include "skein.addDefaults" . }}
{{- $name := include "skein.name" . }}
{{- $running := lookup "v1" "ConfigMap" .Release.Namespace $name }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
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

  {{- /* The API server would reject the following changes, but only after Helm has applied the other objects. */}}
  {{- range dig "spec" "volumeClaimTemplates" list $set }}
    {{- $size := .spec.resources.requests.storage }}
    {{- $class := .spec.storageClassName | default "" }}
    {{- if or (ne (include "skein.quantity" $size) (include "skein.quantity" $.Values.storage.size)) (ne $class ($.Values.storage.className | default "")) }}
      {{- $steps := printf "To enlarge the volumes, patch each claim data-%s-N, run `kubectl delete statefulset %s --cascade=orphan`, which keeps the pods running, and repeat this upgrade." $name $name }}
      {{- fail (printf "This release has storage.size=%s and storage.className=%q, which Kubernetes cannot change in a StatefulSet. %s %s" $size $class $advice $steps) }}
    {{- end }}
  {{- end }}
  {{- range $store := include "skein.stores" . | fromJsonArray }}
    {{- with (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (include "skein.nameWith" (list $ $store))).spec }}
      {{- $values := get $.Values $store }}
      {{- $size := .resources.requests.storage }}
      {{- $class := .storageClassName | default "" }}
      {{- $shrinks := lt (include "skein.quantity" $values.size | float64) (include "skein.quantity" $size | float64) }}
      {{- if or $shrinks (ne $class ($values.className | default $class)) }}
        {{- fail (printf "The claim has %s.size=%s and %s.className=%q. It cannot shrink or change its class. %s" $store $size $store $class $advice) }}
      {{- end }}
    {{- end }}
  {{- end }}

  {{- $risks := list }}
  {{- if and (get $old "tls-port") (has (get $new "tls-port") (list "" "0")) (ne (get $old "tls-port") "0") }}
    {{- $risks = append $risks (printf "This upgrade turns TLS off (tls.secret). %s" $advice) }}
  {{- else if and (eq (get $old "tls-auth-clients") "yes") (ne (get $new "tls-auth-clients") "yes") }}
    {{- $risks = append $risks (printf "After this upgrade clients need no certificate (tls.authClients). %s" $advice) }}
  {{- end }}

  {{- /* The pods are asked, because they outlive a StatefulSet that was deleted to enlarge the volumes. */}}
  {{- $ready := 0 }}
  {{- $template := dig "spec" "template" dict $set }}
  {{- range until (max 1 $members | int) }}
    {{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name .) }}
    {{- $template = $template | default $pod }}
    {{- range dig "status" "conditions" list $pod }}
      {{- if and (eq .type "Ready") (eq .status "True") (not $pod.metadata.deletionTimestamp) }}{{ $ready = add1 $ready }}{{ end }}
    {{- end }}
  {{- end }}
  {{- if lt $ready $members }}
    {{- $risks = append $risks (printf "Only %d of %d members are ready, so the restart of another one may cost the majority." $ready $members) }}
  {{- end }}

  {{- if and $template (not (include "skein.setting" (list .Values.config "maxmemory"))) }}
    {{- /* As in the server, the arguments are further lines of the configuration. */}}
    {{- $arguments := (first $template.spec.containers).command | join " " | replace " --" "\n" }}
    {{- $before := include "skein.setting" (list (print (index $running.data "skein.conf") "\n" $arguments) "maxmemory") }}
    {{- $after := include "skein.maxmemory" . }}
    {{- $beforeBytes := include "skein.bytes" $before | int64 }}
    {{- if and (ne $after "0") (or (eq $beforeBytes 0) (lt (include "skein.bytes" $after | int64) $beforeBytes)) }}
      {{- $change := printf "from %s to the %s that resources allow" (eq $beforeBytes 0 | ternary "no limit" $before) $after }}
      {{- $risks = append $risks (printf "This upgrade lowers maxmemory %s. With more data than that, the server evicts keys or refuses writes. Set maxmemory in config to choose it yourself. %s" $change $advice) }}
    {{- end }}
  {{- end }}

  {{- /* The confirmation is tied to the revision number, so that a later upgrade which reuses it is checked again. */}}
  {{- if and $risks (ne (int .Values.confirmRevision) .Release.Revision) }}
    {{- fail (printf "%s To upgrade all the same, add --set confirmRevision=%d" (join " " $risks) .Release.Revision) }}
  {{- end }}
{{- end }}
