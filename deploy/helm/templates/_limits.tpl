{{/*
Refuses the sizes and durations with which no node starts, and names them all at once. The schema
has the limits of plain numbers, but it can't compare amounts with units.
*/}}
{{- define "fencekv.checkLimits" -}}
{{- $limits := list
  (list "settings" "max-size" "bytes" "32MiB" "1024TiB")
  (list "settings" "max-value" "bytes" "1B" "1MiB")
  (list "settings" "storage-low" "bytes" "0" "8388607TiB")
  (list "settings" "raft-rtt" "nanoseconds" "1ms" "1s")
  (list "settings" "snapshot-interval" "nanoseconds" "5ms" "2562047h")
  (list "settings" "request-retention" "nanoseconds" "1s" "720h")
  (list "settings" "revocation-limit" "nanoseconds" "0" "2562047h")
  (list "settings" "terraform-lock-ttl" "nanoseconds" "1s" "8760h" "or 0")
-}}
{{- if .Values.backups.enabled -}}
  {{- $limits = append $limits (list "backups" "interval" "nanoseconds" "1s" "2562047h" "or 0") -}}
{{- end -}}
{{- $problems := list -}}
{{- range $limits -}}
  {{- $section := index $.Values (index . 0) -}}
  {{- $key := index . 1 -}}
  {{- $parse := print "fencekv." (index . 2) -}}
  {{- $least := index . 3 -}}
  {{- $most := index . 4 -}}
  {{- if hasKey $section $key -}}
    {{- $text := get $section $key | toJson | trimAll "\"" -}}
    {{- $is := printf "%s.%s is %s" (index . 0) $key $text -}}
    {{- $amount := include $parse $text -}}
    {{- if and (eq $key "storage-low") (regexMatch "^(?i)(0x(_?[0-9a-f])+|0o(_?[0-7])+|0b(_?[01])+|[0-9]+(_[0-9]+)+)$" $text) -}}
      {{- /* This setting also takes the integers of Go. */ -}}
    {{- else if not $amount -}}
      {{- $problems = append $problems (print $is ", but must be a number of bytes, or a size such as 512KiB, 500MB or 2GiB") -}}
    {{- else if and (has "or 0" .) (eq $amount "0") -}}
    {{- else if or (lt (float64 $amount) (include $parse $least | float64)) (gt (float64 $amount) (include $parse $most | float64)) -}}
      {{- $problems = append $problems (printf "%s, but must be %s to %s" $is $least $most) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- with $problems -}}
  {{- fail (join ". " .) -}}
{{- end -}}
{{- end -}}

{{/* The bytes of a size such as 1.5GiB, or nothing if serve can't read it. */}}
{{- define "fencekv.bytes" -}}
{{- if regexMatch "^(?i)([0-9]+ ?|[0-9]+(\\.[0-9]+)? ?(b|[kmgt](b|ib?)))$" . -}}
  {{- $unit := regexFind "[a-z]+" (lower .) | trimSuffix "b" -}}
  {{- $factors := dict "" 1 "k" 1e3 "m" 1e6 "g" 1e9 "t" 1e12 "ki" 0x1p10 "mi" 0x1p20 "gi" 0x1p30 "ti" 0x1p40 -}}
  {{- mulf (regexFind "[0-9.]+" .) (get $factors $unit) | floor -}}
{{- end -}}
{{- end -}}

{{/* The nanoseconds of a duration such as 1h30m. The schema has checked its form. */}}
{{- define "fencekv.nanoseconds" -}}
{{- $factors := dict "ms" 1e6 "s" 1e9 "m" 60e9 "h" 3600e9 -}}
{{- $sum := 0.0 -}}
{{- range regexFindAll "[0-9.]+[a-z]+" . -1 -}}
  {{- $sum = mulf (regexFind "[0-9.]+" .) (get $factors (regexFind "[a-z]+" .)) | addf $sum -}}
{{- end -}}
{{- $sum -}}
{{- end -}}
