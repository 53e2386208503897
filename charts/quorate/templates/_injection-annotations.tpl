{{/* Generated from libs/injection/src/annotations.rs, which says how. Do not edit. */}}

{{- define "quorate.injection.table.names" -}}
["config","path","containers","order","startup","port","user","group","group-as","memory-request","memory-limit","cpu-request","cpu-limit","volume-size","check-container","check-command","gate-command","check-writable","check-memory","check-memory-request","check-cpu-request","check-cpu-limit","check-exec","check-http","notify-exec","notify-http","notify-signal","notify-command","notify-delay","notify-interval","notify-failure","check-credentials","notify-credentials","hook-timeout","api","watches-files","tools-volume","revision","fencing-token","protect","stamp","copies","live","copied","settle-time","bake-time","gate-http","gate-metrics","ignore-logs","labels"]
{{- end }}

{{- define "quorate.injection.table.families" -}}
["mount.","volume.","revision.","lock."]
{{- end }}

{{- define "quorate.injection.table.settings" -}}
["path","order","startup","port","user","group","group-as","memory-request","memory-limit","cpu-request","cpu-limit","volume-size"]
{{- end }}

{{- define "quorate.injection.table.passed" -}}
["check-exec","check-http","notify-exec","notify-http","notify-signal","notify-delay","notify-interval","notify-failure","hook-timeout","api"]
{{- end }}

{{- define "quorate.injection.table.malformed" -}}
["check-memory-request" in variables.annotations && !variables.annotations["check-memory-request"].matches("^([1-9][0-9]{0,11}(Ki|Mi|Gi|k|M|G)?)?$") ? "quorate.io/check-memory-request must be a quantity such as 64Mi" : '',
"check-cpu-request" in variables.annotations && !variables.annotations["check-cpu-request"].matches("^([1-9][0-9]{0,5}m?|[0-9]{1,3}[.][0-9]{1,3})?$") ? "quorate.io/check-cpu-request must be a quantity such as 500m" : '',
"check-cpu-limit" in variables.annotations && !variables.annotations["check-cpu-limit"].matches("^([1-9][0-9]{0,5}m?|[0-9]{1,3}[.][0-9]{1,3})?$") ? "quorate.io/check-cpu-limit must be a quantity such as 500m" : '',
"notify-delay" in variables.annotations && !variables.annotations["notify-delay"].matches("^([0-9]{1,4}[hms]){1,3}$") ? "quorate.io/notify-delay must be a duration such as 5s or 1m30s" : '',
"notify-interval" in variables.annotations && !variables.annotations["notify-interval"].matches("^([0-9]{1,4}[hms]){1,3}$") ? "quorate.io/notify-interval must be a duration such as 5s or 1m30s" : '',
"notify-failure" in variables.annotations && !variables.annotations["notify-failure"].matches("^(reject|retry)$") ? "quorate.io/notify-failure must be reject or retry" : '',
"hook-timeout" in variables.annotations && !variables.annotations["hook-timeout"].matches("^(([1-9][0-9]{0,2}|[12][0-9]{3}|3[0-5][0-9]{2}|3600)s|([1-9]|[1-5][0-9])m([1-5]?[0-9]s)?|60m|1h)$") ? "quorate.io/hook-timeout must be 1s to 1h, such as 90s or 5m" : '']
{{- end }}
