{{/*
Not empty if the chart gives the metrics port the TLS settings and the logins of the clients.

With `auto`, a secured installation gets that, unless it is running with an open port, which its Prometheus relies on. The
installed ConfigMap shows this. The values cannot, and Release.IsInstall would undo the protection at the first upgrade.
`helm template` sees no ConfigMap, so it always protects the port. With --reuse-values, metrics.login can be absent.
*/}}
{{- define "kq.metricsNeedLogin" -}}
{{- if kindIs "bool" .Values.metrics.login }}
  {{- if and .Values.metrics.login (not (include "kq.isSecured" .)) }}
    {{- fail "metrics.login needs clients that log in (hint: set sasl.existingSecret, or tls.clientAuth=required)" }}
  {{- end }}
  {{- if .Values.metrics.login }}true{{ end }}
{{- else if and (include "kq.isSecured" .) (not (hasKey .Values.config "http.security.listener")) }}
  {{- $installed := include "kq.installedSettings" . }}
  {{- $lines := splitList "\n" $installed }}
  {{- $wasSecured := include "kq.settingsNeedLogin" $installed }}
  {{- if or (not $wasSecured) (has "http.security.listener=CLIENT" $lines) }}true{{ end }}
{{- end }}
{{- end }}

{{/* The SCRAM user of the PodMonitor. Empty if it needs none. */}}
{{- define "kq.metricsUser" -}}
{{ if and .Values.metrics.podMonitor.enabled .Values.sasl.existingSecret (include "kq.metricsNeedLogin" .) }}kq-metrics{{ end }}
{{- end }}
