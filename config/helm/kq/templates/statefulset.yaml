{{- $name := include "kq.name" . }}
{{- include "kq.requireLogin" . }}
{{- if lt (int .Values.replicas) (int .Values.controllers) }}
{{- fail "replicas must be at least controllers (hint: for one pod, set both to 1)" }}
{{- end }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $installed := index .spec.selector.matchLabels "kq/controllers" }}
{{- if ne $installed (toString $.Values.controllers) }}
{{- fail (printf "controllers must stay %s: new voters could form a second cluster (hint: replicas adds brokers)" $installed) }}
{{- end }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kq.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-nodes
  # No pod is ready before a majority of the voters runs.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels:
      {{- include "kq.selector" . | nindent 6 }}
      # A selector is immutable, so the API server also refuses a change that Helm does not see.
      kq/controllers: {{ .Values.controllers | quote }}
  template:
    metadata:
      labels:
        {{- include "kq.labels" . | nindent 8 }}
        kq/controllers: {{ .Values.controllers | quote }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        checksum/config: {{ include (print .Template.BasePath "/configmap.yaml") . | sha256sum }}
        kubectl.kubernetes.io/default-container: kqd
        {{- if .Values.metrics.annotations }}
        prometheus.io/scrape: "true"
        prometheus.io/port: "9644"
        {{- if and .Values.tls.existingSecret (include "kq.metricsNeedLogin" .) }}
        prometheus.io/scheme: https
        {{- end }}
        {{- end }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- include "kq.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds | int }}
      {{- range $field := list "nodeSelector" "tolerations" "affinity" "priorityClassName" }}
      {{- with get $.Values $field }}
      {{ $field }}: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
      topologySpreadConstraints:
        {{- range list .Values.rack.nodeLabel "kubernetes.io/hostname" | uniq }}
        - topologyKey: {{ quote . }}
          maxSkew: 1
          whenUnsatisfiable: {{ $.Values.rack.whenUnsatisfiable }}
          labelSelector:
            matchLabels: {{- include "kq.selector" $ | nindent 14 }}
        {{- end }}
      {{- if .Values.rack.enabled }}
      initContainers:
        - name: rack
          {{- include "kq.container" . | nindent 10 }}
          command: [bash, /mnt/shared/config/rack.sh, {{ quote .Values.rack.nodeLabel }}]
          env:
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
          volumeMounts:
            - {name: config, mountPath: /mnt/shared/config}
            - {name: run, mountPath: /run/kq}
            - {name: account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount}
      {{- end }}
      containers:
        - name: kqd
          {{- include "kq.container" . | nindent 10 }}
          command: [bash, /mnt/shared/config/start.sh]
          {{- with .Values.extraArgs }}
          args: {{ toJson . }}
          {{- end }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_REVISION
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['controller-revision-hash']"}}
            - {name: KQ_DOMAIN, value: {{ include "kq.domain" . | quote }}}
            - {name: KQ_CONTROLLERS, value: {{ .Values.controllers | quote }}}
            {{- with .Values.clusterId }}
            - {name: CLUSTER_ID, value: {{ quote . }}}
            {{- end }}
            {{- with .Values.external }}
            {{- if .enabled }}
            - name: NODE_IP
              valueFrom: {fieldRef: {fieldPath: status.hostIP}}
            - {name: KQ_EXTERNAL_TYPE, value: {{ .type }}}
            - {name: KQ_EXTERNAL_HOST, value: {{ quote .host }}}
            - {name: KQ_EXTERNAL_PORT, value: {{ eq .type "NodePort" | ternary .firstNodePort .port | quote }}}
            {{- end }}
            {{- end }}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          {{- with .Values.tieredStorage.existingSecret }}
          envFrom:
            - secretRef: {name: {{ quote . }}}
          {{- end }}
          ports:
            - {name: client, containerPort: 9092}
            - {name: controller, containerPort: 9093}
            - {name: internal, containerPort: 9094}
            {{- if .Values.external.enabled }}
            - {name: external, containerPort: 9095}
            {{- end }}
            {{- if .Values.schemaRegistry.enabled }}
            - {name: registry, containerPort: 8081}
            {{- end }}
            - {name: http, containerPort: 9644}
          # A pod is not ready before this has passed, so a rolling update waits until its replicas are in sync. As a
          # readiness probe, it would take all brokers out of the Service whenever the controller is lost.
          # The volume records the revision that has passed. When that revision starts again, no update is being
          # verified, and an offline partition must not keep a working broker out of the Service.
          startupProbe:
            # With http.security.listener, this route needs a login unless the request comes from the pod itself.
            exec:
              command:
                - bash
                - -c
                - |
                  probe() { curl -sS --fail-with-body --noproxy '*' --max-time 2 "$1"; }
                  passed=/var/lib/kafka/data/.pod-revision
                  if [ -s "$passed" ] && read -r revision <"$passed" && [ "$revision" = "$POD_REVISION" ]; then
                    probe 'http://127.0.0.1:9644/probe/post-restart?offline=ignore'
                  else
                    probe 'http://127.0.0.1:9644/probe/post-restart' || exit 1
                    echo "$POD_REVISION" >"$passed" || true
                  fi
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: {{ div .Values.startupTimeoutSeconds 2 }}
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          volumeMounts:
            - {name: data, mountPath: /var/lib/kafka/data}
            - {name: config, mountPath: /mnt/shared/config}
            - {name: run, mountPath: /run/kq}
            {{- range $kind := list "tls" "sasl" }}
            {{- if (get $.Values $kind).existingSecret }}
            - {name: {{ $kind }}, mountPath: /etc/kafka/secrets/{{ $kind }}}
            {{- end }}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: config
          configMap: {name: {{ $name }}}
        - name: run
          emptyDir: {}
        {{- if .Values.rack.enabled }}
        - name: account
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap: {name: kube-root-ca.crt}
        {{- end }}
        {{- range $kind := list "tls" "sasl" }}
        {{- with (get $.Values $kind).existingSecret }}
        - name: {{ $kind }}
          secret: {secretName: {{ quote . }}}
        {{- end }}
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ quote .Values.persistence.size }}
