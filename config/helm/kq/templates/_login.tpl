{{/* The server.properties of the running installation. Empty if there is none, and with `helm template`. */}}
{{- define "kq.installedSettings" -}}
{{ lookup "v1" "ConfigMap" .Release.Namespace (include "kq.name" .) | dig "data" "server.properties" "" }}
{{- end }}

{{/* Takes the text of a server.properties. Not empty if its clients need SASL or a certificate. */}}
{{- define "kq.settingsNeedLogin" -}}
{{ if or (contains "=CLIENT:SASL_" .) (has "listener.name.client.ssl.client.auth=required" (splitList "\n" .)) }}true{{ end }}
{{- end }}

{{/*
Refuses to open a cluster to every pod, unless `insecure` is set. An installation that is open already can be upgraded.

An upgrade that sets a value without --reuse-values drops all others, so it can remove the login by accident. That check
compares the settings, because `config` can provide a login too.
*/}}
{{- define "kq.requireLogin" -}}
{{- if not (or (include "kq.isSecured" .) .Values.insecure) }}
  {{- $risk := "any pod could read every topic" }}
  {{- $ways := "set sasl.existingSecret, or tls.existingSecret with tls.clientAuth=required; to run without a login, set insecure=true" }}
  {{- if .Release.IsInstall }}
    {{- fail (printf "clients would need no login, so %s (hint: %s)" $risk $ways) }}
  {{- end }}
  {{- $hadLogin := include "kq.settingsNeedLogin" (include "kq.installedSettings" .) }}
  {{- $keepsLogin := include "kq.settingsNeedLogin" (include "kq.serverSettings" .) }}
  {{- if and $hadLogin (not $keepsLogin) }}
    {{- fail (printf "this upgrade would remove the login, so %s (hint: add --reuse-values, or %s)" $risk $ways) }}
  {{- end }}
{{- end }}
{{- end }}
