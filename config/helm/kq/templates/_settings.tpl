{{/* The settings that brokers and their clients share. Secrets stay in their files, and are read through a provider. */}}
{{- define "kq.commonSettings" -}}
config.providers=dir
config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
{{- with .Values.tls }}
{{- if .existingSecret }}
ssl.truststore.type=PEM
ssl.truststore.location=/etc/kafka/secrets/tls/ca.crt
ssl.keystore.type=PEM
{{- if .combinedKey }}
ssl.keystore.location=/etc/kafka/secrets/tls/{{ .combinedKey }}
{{- else }}
ssl.keystore.key=${dir:/etc/kafka/secrets/tls:tls.key}
ssl.keystore.certificate.chain=${dir:/etc/kafka/secrets/tls:tls.crt}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* For kq in a pod, as the user admin. */}}
{{- define "kq.clientSettings" -}}
bootstrap.servers={{ include "kq.bootstrap" . }}
security.protocol={{ include "kq.protocol" . }}
{{- if .Values.schemaRegistry.enabled }}
schema.registry.url={{ include "kq.registryUrl" . }}
basic.auth.credentials.source=SASL_INHERIT
{{- end }}
{{ include "kq.commonSettings" . }}
{{- if .Values.sasl.existingSecret }}
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" password="${dir:/etc/kafka/secrets/sasl:admin-password}";
{{- end }}
{{- end }}

{{/* Nothing here depends on the number of replicas, so scaling restarts no pod. */}}
{{- define "kq.serverSettings" -}}
{{- $controllers := int .Values.controllers }}
{{- $protocol := include "kq.protocol" . }}
{{- $voters := list }}
{{- range until $controllers }}
{{- $voters = append $voters (printf "%d@%s-%d.%s:9093" . (include "kq.name" $) . (include "kq.domain" $)) }}
{{- end }}
{{- $defaults := dict "default.replication.factor" (min 3 $controllers) "offsets.topic.replication.factor" (min 3 $controllers) "min.insync.replicas" (min 2 $controllers) }}
{{- if .Values.schemaRegistry.enabled }}
{{- $_ := set $defaults "schema.registry.listener" ":8081" }}
{{- $_ := set $defaults "schema.registry.security.listener" "CLIENT" }}
{{- end }}
{{- if include "kq.metricsNeedLogin" . }}
{{- $_ := set $defaults "http.security.listener" "CLIENT" }}
{{- end }}
{{- if .Values.tieredStorage.url }}
{{- $_ := set $defaults "remote.log.storage.url" .Values.tieredStorage.url }}
{{- end -}}
controller.quorum.voters={{ join "," $voters }}
controller.listener.names=CONTROLLER
inter.broker.listener.name=INTERNAL
listener.security.protocol.map=CLIENT:{{ $protocol }},EXTERNAL:{{ $protocol }},INTERNAL:{{ $protocol }},CONTROLLER:{{ $protocol }}
log.dirs=/var/lib/kafka/data
http.listener=:9644
{{ include "kq.commonSettings" . }}
{{- $clients := .Values.external.enabled | ternary (list "client" "external") (list "client") }}
{{- if .Values.tls.existingSecret }}
{{- range $clients }}
listener.name.{{ . }}.ssl.client.auth={{ $.Values.tls.clientAuth }}
{{- end }}
listener.name.internal.ssl.client.auth=required
listener.name.controller.ssl.client.auth=required
{{- end }}
{{- if .Values.sasl.existingSecret }}
{{- $admin := "name=admin,password=\"${dir:/etc/kafka/secrets/sasl:admin-password}\"" }}
{{- $node := "\"${dir:/etc/kafka/secrets/sasl:node-password}\"" }}
sasl.enabled.mechanisms=SCRAM-SHA-512,SCRAM-SHA-256
sasl.scram.initial.users=SCRAM-SHA-512=[{{ $admin }}];SCRAM-SHA-256=[{{ $admin }}]
sasl.mechanism.inter.broker.protocol=PLAIN
sasl.mechanism.controller.protocol=PLAIN
{{- range list "internal" "controller" }}
listener.name.{{ . }}.sasl.enabled.mechanisms=PLAIN
listener.name.{{ . }}.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="kq-node" password={{ $node }} user_kq-node={{ $node }};
{{- end }}
{{- if .Values.sasl.acls }}
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
{{- /* The quorum stops without the nodes' principal, so the user's list adds to it. */}}
{{- $_ := set $defaults "super.users" (printf "User:admin;User:kq-node;%s" (get .Values.config "super.users") | trimSuffix ";") }}
{{- end }}
{{- end }}
{{- range $name, $value := .Values.config }}
{{- if has $name (list "node.id" "broker.id" "process.roles" "listeners" "advertised.listeners" "controller.quorum.voters" "log.dirs" "http.listener" "schema.registry.listener") }}
{{- fail (printf "config must not have %s, which the chart sets" $name) }}
{{- end }}
{{- if not (and (eq $name "super.users") (hasKey $defaults $name)) }}
{{- $_ := set $defaults $name $value }}
{{- end }}
{{- end }}
{{- range $name, $value := $defaults }}
{{- /* YAML's numbers arrive as floats, which print large values with an exponent. */}}
{{- if and (kindIs "float64" $value) (eq (floor $value) $value) }}
{{- $value = ge $value 9223372036854775807.0 | ternary "9223372036854775807" (printf "%.0f" $value) }}
{{- end }}
{{ $name }}={{ toString $value | replace "\\" "\\\\" | replace "\n" "\\n" }}
{{- end }}
{{- end }}
