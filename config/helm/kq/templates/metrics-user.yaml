{{- with $user := include "kq.metricsUser" . }}
{{- $name := include "kq.name" $ }}
{{- with lookup "v1" "Secret" $.Release.Namespace $.Values.sasl.existingSecret }}
{{- if not (dig "data" "metrics-password" "" .) }}
{{- fail (printf "the PodMonitor has no password (hint: add metrics-password to the Secret %s)" .metadata.name) }}
{{- end }}
{{- end }}
{{- $hasAuthorizer := or $.Values.sasl.acls (get $.Values.config "authorizer.class.name") }}
{{- /* With this setting, the cluster's first ACL would shut out all other users. */}}
{{- $allowsEveryone := get $.Values.config "allow.everyone.if.no.acl.found" | toString | lower | eq "true" }}
# A PodMonitor takes the user's name only from a Secret.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-metrics-user
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "kq.labels" $ | nindent 4 }}
data:
  username: {{ b64enc $user }}
---
# Creates the PodMonitor's user and its ACL. No broker setting can create an ACL.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-metrics-user
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "kq.labels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  activeDeadlineSeconds: 3600
  template:
    metadata:
      # Not the brokers' name, which the Services and the disruption budget select.
      labels:
        app.kubernetes.io/name: kq-metrics-user
        app.kubernetes.io/instance: {{ $.Release.Name | quote }}
    spec:
      restartPolicy: Never
      {{- include "kq.pod" $ | nindent 6 }}
      {{- range $field := list "nodeSelector" "tolerations" }}
      {{- with get $.Values $field }}
      {{ $field }}: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
      containers:
        - name: kq
          {{- include "kq.container" $ | nindent 10 }}
          command:
            - bash
            - -c
            - {{ $.Files.Get "jobs/metrics-user.sh" | toJson }}
            - metrics-user
          args: [{{ $user }}, {{ and $hasAuthorizer (not $allowsEveryone) | empty | not | quote }}]
          volumeMounts:
            - {name: config, mountPath: /mnt/shared/config}
            {{- range $kind := list "tls" "sasl" }}
            {{- if (get $.Values $kind).existingSecret }}
            - {name: {{ $kind }}, mountPath: /etc/kafka/secrets/{{ $kind }}}
            {{- end }}
            {{- end }}
      volumes:
        - name: config
          configMap: {name: {{ $name }}}
        {{- range $kind := list "tls" "sasl" }}
        {{- with (get $.Values $kind).existingSecret }}
        - name: {{ $kind }}
          secret: {secretName: {{ quote . }}}
        {{- end }}
        {{- end }}
{{- end }}
