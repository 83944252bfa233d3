{{/* Short enough for the suffixes of pods and Services. */}}
{{- define "kq.name" -}}
{{- contains "kq" .Release.Name | ternary .Release.Name (printf "%s-kq" .Release.Name) | trunc 48 | trimSuffix "-" -}}
{{- end }}

{{- define "kq.selector" -}}
app.kubernetes.io/name: kq
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "kq.labels" -}}
{{ include "kq.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* The domain of the pods' names. */}}
{{- define "kq.domain" -}}
{{ include "kq.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The name of the Service that clients bootstrap from. */}}
{{- define "kq.host" -}}
{{ include "kq.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "kq.bootstrap" -}}
{{ include "kq.host" . }}:9092
{{- end }}

{{- define "kq.registryUrl" -}}
http{{ if .Values.tls.existingSecret }}s{{ end }}://{{ include "kq.host" . }}:8081
{{- end }}

{{- define "kq.protocol" -}}
{{ if .Values.sasl.existingSecret }}SASL_{{ end }}{{ if .Values.tls.existingSecret }}SSL{{ else }}PLAINTEXT{{ end }}
{{- end }}

{{/* Not empty if clients need a login: SASL or a certificate. */}}
{{- define "kq.isSecured" -}}
{{ if or .Values.sasl.existingSecret (include "kq.needsCertificates" .) }}true{{ end }}
{{- end }}

{{- define "kq.needsCertificates" -}}
{{ if and .Values.tls.existingSecret (eq .Values.tls.clientAuth "required") }}true{{ end }}
{{- end }}

{{/* The fields that all pods share. */}}
{{- define "kq.pod" -}}
serviceAccountName: {{ include "kq.name" . }}
automountServiceAccountToken: false
# The variables of a Service whose name starts with "kafka" would be taken for settings.
enableServiceLinks: false
{{- $context := .Values.podSecurityContext | default dict }}
{{- $openShift := .Capabilities.APIVersions.Has "security.openshift.io/v1" }}
{{- if kindIs "bool" .Values.openShift }}{{ $openShift = .Values.openShift }}{{ end }}
{{- if $openShift }}{{ $context = omit $context "runAsUser" "runAsGroup" "fsGroup" }}{{ end }}
securityContext: {{- toYaml $context | nindent 2 }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The fields that all containers share. */}}
{{- define "kq.container" -}}
{{- $repository := required "set image.repository to the image that you have pushed" .Values.image.repository -}}
image: {{ printf "%s:%s" $repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
resources: {{- toYaml .Values.resources | nindent 2 }}
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities:
    drop: [ALL]
{{- end }}
