# One release is one node. The values from `region` to `ports` apply when the volume is empty.

# The node's region, such as eu-west-1. Required.
region: ""
# The DNS name at which nodes in other regions reach the service RELEASE-peers. Required.
host: ""
# The first node's HTTP API, such as https://db1.example.org:8379. If empty, this node creates the cluster.
join: ""
# The name of a new cluster. Default: a generated name.
cluster: ""
zone: ""
jurisdictions: []
ports:
  resp: 6379
  link: 7379
  http: 8379
  # Set this to accept PostgreSQL clients.
  # sql: 5432

# With shards, each release is one node of one shard. See docs/operate/shards.md.
shards:
  # Opens the link port for TCP too. Set this in every release before `lightcone shard add`.
  enabled: false
  # Joins as a spare, through a node of shard 0. The pod is not ready until it is part of a shard. Keep this set afterwards.
  spare: false
  # A second Redis port, for cluster clients, which connect to `host`. 0: none.
  clusterPort: 0

# Keeps the records in an S3-compatible bucket. See docs/operate/object-storage.md.
bucket:
  # s3://BUCKET/PREFIX. Every release needs a prefix of its own. If empty, the records are on the volume.
  url: ""
  # Default: Amazon S3.
  endpoint: ""
  region: ""
  # The key's secret is bucket.secret in the secret below. If empty, the pod's environment provides the credentials.
  accessKeyId: ""
  # The cache on the volume. 0: the default.
  diskCacheBytes: 0

# The secret with the first node's authority.pem, tokens and resp.password. A node needs it to join.
secretName: lightcone-cluster

# Further sections of node.toml, such as [storage] or [alarms]. They can name the secret's files in /secrets.
extraConfig: ""
# Further variables, volumes and mounts, as in a pod's specification. Give a secret's volume `defaultMode: 0440`.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
# An existing service account, such as one with a cloud role for the archive.
serviceAccountName: ""

image:
  repository: lightcone
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

storage:
  size: 20Gi
  # Default: the cluster's default class.
  className: ""

# The node sizes its caches by the memory limit.
resources:
  requests: { cpu: "1", memory: 2Gi }
  limits: { memory: 2Gi }

# The service for other nodes: links over UDP, and joins over HTTPS. By default only this Kubernetes cluster reaches it.
peerService:
  # The addresses of the other regions, such as [10.0.0.0/8]. With them, the service is a load balancer for these addresses.
  loadBalancerSourceRanges: []
  # LoadBalancer or NodePort without such addresses publishes the links, which need certificates, but not the HTTP port.
  type: ""
  annotations: {}
  # Set the next three at installation. docs/start/containers.md has the values for AWS and Google Cloud.
  loadBalancerClass: ""
  loadBalancerIP: ""
  # Moves the UDP port to the service RELEASE-peers-udp, which must have the same IP address.
  separateUdp: false

podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}
