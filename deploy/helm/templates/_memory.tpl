{{/*
Refuses a store that can outgrow the memory limit. A store needs seven times its size.
Like a node, this tolerates six times, and the least max-size of 32 MiB.
*/}}
{{- define "fencekv.checkMemory" -}}
{{- $limit := get (.Values.resources.limits | default dict) "memory" | toJson | trimAll "\"" -}}
{{- $memory := include "fencekv.quantity" $limit | float64 -}}
{{- $size := get .Values.settings "max-size" | toJson | trimAll "\"" | include "fencekv.bytes" | float64 -}}
{{- if and $memory (gt $size (divf $memory 6 | maxf 0x1p25)) -}}
  {{- $sizeMiB := divf $size 0x1p20 | ceil | int64 -}}
  {{- $fitsMiB := divf $memory 7 0x1p20 | int64 | max 32 -}}
  {{- $problem := printf "settings.max-size is %d MiB, but the memory limit of %s is enough for %d MiB, so all nodes can run out of memory at once" $sizeMiB $limit $fitsMiB -}}
  {{- fail (printf "%s. Raise the memory in resources to %dMi. Or set settings.max-size to %dMiB, if the store holds less" $problem (mul $sizeMiB 7) $fitsMiB) -}}
{{- end -}}
{{- end -}}

{{/* The number that a quantity of Kubernetes stands for, such as 2Gi, 500M or 1e9. It is 0 for other text. */}}
{{- define "fencekv.quantity" -}}
{{- $unit := regexFind "[A-Za-z]*$" . -}}
{{- $factors := dict
  "" 1 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "E" 1e18
  "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 "Ei" 0x1p60
-}}
{{- mulf (trimSuffix $unit .) (get $factors $unit) -}}
{{- end -}}
