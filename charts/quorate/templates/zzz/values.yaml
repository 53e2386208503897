{{- /* Helm renders templates in folders first, and in reverse alphabetical order. So this one comes
before all others, which then find every value under its current name. */}}
{{- include "quorate.compat" . }}
{{- include "quorate.derivedValues" . }}
