{{- $name := include "kq.name" . }}
# The address that clients bootstrap from.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kq.labels" . | nindent 4 }}
spec:
  selector: {{- include "kq.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 9092, targetPort: client}
    {{- if .Values.schemaRegistry.enabled }}
    - {name: registry, port: 8081, targetPort: registry}
    {{- end }}
---
# The pods' names. They must resolve before the pods are ready, or no quorum forms.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kq.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "kq.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 9092, targetPort: client}
    - {name: controller, port: 9093, targetPort: controller}
    - {name: internal, port: 9094, targetPort: internal}
    - {name: http, port: 9644, targetPort: http}
{{- with .Values.external }}
{{- if .enabled }}
{{- if not (or (include "kq.isSecured" $) .allowUnauthenticated) }}
{{- fail "external.enabled would admit anyone (hint: set sasl.existingSecret, or external.allowUnauthenticated)" }}
{{- end }}
{{- if and (eq .type "LoadBalancer") (not (contains "{id}" .host)) }}
{{- fail "external.host must name each load balancer (hint: write kafka-{id}.example.com)" }}
{{- end }}
{{- range $id := until (int $.Values.replicas) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-{{ $id }}-external
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "kq.labels" $ | nindent 4 }}
  annotations: {{ toJson $.Values.external.annotations | replace "{id}" (toString $id) }}
spec:
  type: {{ $.Values.external.type }}
  # A broker leads partitions before its pod is ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "kq.selector" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $id }}
  ports:
    - name: external
      port: {{ $.Values.external.port }}
      targetPort: external
      {{- if eq $.Values.external.type "NodePort" }}
      nodePort: {{ add $.Values.external.firstNodePort $id }}
      {{- end }}
{{- end }}
{{- end }}
{{- end }}
