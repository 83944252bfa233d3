{{- if .Values.metrics.podMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "kq.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "kq.labels" . | nindent 4 }}
    {{- with .Values.metrics.podMonitor.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels: {{- include "kq.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      {{- if and .Values.tls.existingSecret (include "kq.metricsNeedLogin" .) }}
      scheme: https
      tlsConfig:
        # Prometheus connects to a pod's address, which the certificate does not have.
        serverName: {{ include "kq.host" . }}
        ca:
          secret: {name: {{ quote .Values.tls.existingSecret }}, key: ca.crt}
        {{- if include "kq.needsCertificates" . }}
        {{- $hint := "set metrics.podMonitor.tlsSecret to a Secret with its own tls.crt and tls.key, or metrics.login=false for open metrics" }}
        {{- $secret := required (printf "the PodMonitor needs a client certificate (hint: %s)" $hint) .Values.metrics.podMonitor.tlsSecret }}
        cert:
          secret: {name: {{ quote $secret }}, key: tls.crt}
        keySecret: {name: {{ quote $secret }}, key: tls.key}
        {{- end }}
      {{- end }}
      {{- if include "kq.metricsUser" . }}
      basicAuth:
        username: {name: {{ include "kq.name" . }}-metrics-user, key: username}
        password: {name: {{ quote .Values.sasl.existingSecret }}, key: metrics-password}
      {{- end }}
      # The labels that kq's alerts and dashboard select.
      relabelings:
        - {targetLabel: job, replacement: kq}
        - {targetLabel: cluster, replacement: {{ printf "%s/%s" .Release.Namespace .Release.Name }}}
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
