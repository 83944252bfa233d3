# docs/containers.md#kubernetes describes the chart. It is a preview: see docs/limitations.md#feature-status.

image:
  # Required: the image that you have built from config/container/Containerfile and pushed.
  repository: ""
  # Defaults to the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of Secrets.
  pullSecrets: []

# The number of pods. Each is a broker whose node.id is its ordinal.
replicas: 3
# The first this many pods are also the voters of the metadata quorum: 1, 3 or 5. It cannot change after the installation.
controllers: 3
# Any text. Empty for a random ID.
clusterId: ""
clusterDomain: cluster.local

# Broker settings by their Kafka names, such as `log.retention.hours: 72`. They override the chart's.
config: {}
# Arguments of kqd, such as --debug.
extraArgs: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

persistence:
  size: 20Gi
  # Empty for the default class.
  storageClass: ""

# kqd sizes its threads and buffers by the limits.
resources:
  requests:
    cpu: 250m
    memory: 512Mi
  limits:
    memory: 2Gi

rack:
  # Sets broker.rack to this label of the pod's node. It takes a ClusterRole that may read nodes.
  enabled: true
  nodeLabel: topology.kubernetes.io/zone
  # DoNotSchedule makes the even spread over that label, and over nodes, a requirement.
  whenUnsatisfiable: ScheduleAnyway

# Allows a new installation without SASL or required client certificates, in which any pod can read every topic. It turns
# nothing off. `helm upgrade` needs it only to remove a login.
insecure: false

tls:
  # A Secret with tls.crt, tls.key and ca.crt. It turns on TLS for all listeners.
  existingSecret: ""
  # An entry of that Secret with both the key and the certificate, such as cert-manager's tls-combined.pem. With it, a
  # renewed certificate needs no restart.
  combinedKey: ""
  # Whether clients need a certificate: none, requested or required. Nodes always do.
  clientAuth: none

sasl:
  # A Secret with admin-password and node-password. It turns on SCRAM for clients, and logins between the nodes.
  # The PodMonitor also needs metrics-password there.
  existingSecret: ""
  # With SASL: denies users other than admin whatever no ACL allows.
  acls: true

# A Service for each pod, for clients outside Kubernetes.
external:
  enabled: false
  # LoadBalancer or NodePort.
  type: LoadBalancer
  # The name that a broker advertises, with {id} for its ordinal. With NodePort, empty means its node's address.
  host: ""
  # The port of each load balancer.
  port: 9095
  # The node port of pod 0. The others follow.
  firstNodePort: 31090
  # Values may contain {id}.
  annotations: {}
  # Allows outside access without SASL or client certificates.
  allowUnauthenticated: false

schemaRegistry:
  # Serves it on port 8081 of the Service, with the TLS and the users of the clients.
  enabled: false

tieredStorage:
  # remote.log.storage.url, such as s3://bucket/prefix. Cloud stores are a preview.
  url: ""
  # A Secret whose entries become variables, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
  existingSecret: ""

metrics:
  # Whether metrics need the TLS and the login of a client. With auto they do if clients need SASL or a certificate, but
  # `helm upgrade` leaves the open port of such an installation open. `helm template` cannot see an installation.
  login: auto
  # Adds the prometheus.io annotations to the pods.
  annotations: true
  # A PodMonitor for the Prometheus Operator.
  podMonitor:
    enabled: false
    labels: {}
    # With tls.clientAuth=required: a Secret with the tls.crt and tls.key of Prometheus.
    tlsSecret: ""

serviceAccount:
  # For example, the role that may use the bucket.
  annotations: {}

# How long a pod may take to catch up before it is restarted.
startupTimeoutSeconds: 86400
# The time for a controlled shutdown.
terminationGracePeriodSeconds: 120
# true leaves out runAsUser, runAsGroup and fsGroup, because OpenShift assigns the IDs. auto detects OpenShift's API.
openShift: auto
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
