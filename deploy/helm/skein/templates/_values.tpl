{{/*
Adds the defaults that .Values lacks. `helm upgrade --reuse-values` replaces values.yaml by that of the installed chart, which may be older,
and a template cannot read values.yaml. Only values that must not be empty are repeated here. test/deploy compares the two.
*/}}
{{- define "skein.addDefaults" -}}
{{- $defaults := fromYaml `
backup: {schedule: "0 3 * * *", size: 16Gi, resources: {requests: {cpu: 500m, memory: 256Mi}}}
archive: {size: 32Gi, keep: 7d, snapshotEvery: 1d, resources: {requests: {cpu: 100m, memory: 256Mi}}}
restore: {}
serviceMonitor: {}` }}
{{- range $name, $fields := $defaults }}
  {{- $given := get $.Values $name | default dict }}
  {{- range $field, $value := $fields }}
    {{- if not (hasKey $given $field) }}{{ $_ := set $given $field $value }}{{ end }}
  {{- end }}
  {{- $_ := set $.Values $name $given }}
{{- end }}
{{- end }}

{{/* Takes a list of a configuration text and a setting name. Returns the setting's last value, or an empty string if it is not set. */}}
{{- define "skein.setting" -}}
{{- $lines := regexFindAll (printf "(?mi)^[ \t]*%s[ \t]+.*$" (index . 1)) (index . 0 | default "") -1 }}
{{- if $lines }}{{ regexReplaceAll "^\\s*\\S+\\s+" (last $lines) "" | trim | trimAll "\"'" }}{{ end }}
{{- end }}

{{/* Converts a Kubernetes quantity, such as 1.5Gi or 500m, to a decimal number. */}}
{{- define "skein.quantity" -}}
{{- $units := dict "" 1 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 }}
{{- $unit := regexFind "[a-zA-Z]*$" (toString .) }}
{{- mulf (toString . | trimSuffix $unit) (get $units $unit) | printf "%f" }}
{{- end }}

{{/* Converts a memory value of skein.conf, such as 4gb, to bytes. An empty string gives 0. */}}
{{- define "skein.bytes" -}}
{{- $units := dict "" "" "b" "" "k" "k" "kb" "Ki" "m" "M" "mb" "Mi" "g" "G" "gb" "Gi" }}
{{- $unit := regexFind "[a-z]*$" (lower .) }}
{{- $count := lower . | trimSuffix $unit }}
{{- if and . (not (and (hasKey $units $unit) (regexMatch "^[0-9]+$" $count))) }}
  {{- fail (printf "config has the memory value %q. Write a whole number with kb, mb or gb, such as 512mb." .) }}
{{- end }}
{{- include "skein.quantity" (print ($count | default "0") (get $units $unit)) | float64 | int64 }}
{{- end }}
