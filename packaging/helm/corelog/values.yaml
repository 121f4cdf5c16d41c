# The image of Corelog's Dockerfile, in a registry of yours.
image: corelog
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# The number of pods. Each is a broker, and its ordinal is its node id.
nodes: 3
# So many of the first pods are also controllers: 1, 3 or 5.
controllers: 3

scaling:
  # The most bytes a second that a broker copies to empty the nodes that leave, such as 50MiB.
  # It must exceed the rate at which their partitions are written. Empty is no limit.
  throttle: ""

# The Job of a hook fails after so long, also if its pod never starts. Replicas keep moving.
hookDeadlineSeconds: 7200

# Kubernetes refuses a later change of these.
storage:
  size: 20Gi
  # Empty is the default class.
  className: ""

# The number of shards and their memory follow from the limits.
resources:
  limits: {cpu: "1", memory: 2Gi}

# How long the cluster's DNS caches a pod's address. A new pod waits so long before it starts its
# node, because peers and clients still get the address of the previous pod. 0 is no wait.
dnsCacheSeconds: 30
# How long a new pod is ready before an update stops the next. It guards an image whose readiness
# does not wait for replicas in sync. Kubernetes before 1.34 ignores it for these pods.
minReadySeconds: 60
# How long a pod that is to stop keeps serving, while the cluster needs it in place of another.
peerWaitSeconds: 600
# The time after that for a node to hand over its leaderships and stop.
terminationGracePeriodSeconds: 120

racks:
  # Spreads the pods and each partition's replicas over racks. Consumers with client.rack read
  # from their own rack. Creates a ClusterRole that may get Kubernetes nodes.
  enabled: false
  # The label of a Kubernetes node that names its rack.
  label: topology.kubernetes.io/zone
  # The most controllers in one rack. 0 is a minority, so that the quorum survives the loss of a
  # rack. That needs three racks.
  maxControllers: 0

security:
  # Turns on TLS and ACLs. Nodes know each other by this Secret's certificate.
  tlsSecret: ""
  # The Secret's entry with the private key and the certificate chain, as PEM. Without that entry
  # they come from tls.key and tls.crt, as cert-manager writes them.
  keystoreKey: tls-combined.pem
  # The Secret's entry with the authorities of nodes and clients, as PEM.
  truststoreKey: ca.crt
  # That certificate's subject, as in RFC 2253. Every certificate with it is a super user.
  nodeSubject: CN=corelog
  # How clients log in: sasl (SCRAM, unless sasl.enabled.mechanisms is set) or certificate.
  clients: sasl
  # A Secret with a password under each user's name. Every install and upgrade stores these
  # SCRAM users. None is ever removed.
  usersSecret: ""
  # Principals that need no ACL, such as User:admin.
  superUsers: []

# A listener for clients outside Kubernetes. It has a Service for each pod, and RELEASE-external
# for the first connection.
external:
  # NodePort, LoadBalancer, or empty for none.
  type: ""
  # The name under which clients reach a pod's Service, with {id} for the node id. LoadBalancer
  # needs it. With NodePort, empty is the IP address of the pod's Kubernetes node.
  host: ""
  # With LoadBalancer, the port of every Service.
  port: 9092
  # With NodePort, the port of RELEASE-external. Node 0 has the next port, and so on.
  nodePort: 30092
  # For each of these Services. {id} is the node id, or "bootstrap".
  annotations: {}
  loadBalancerSourceRanges: []
  # Allows this listener without security.tlsSecret. Whoever reaches it may then do everything.
  allowPlaintext: false

# Each runs in every pod, with the TLS and the users of the clients' listener.
services:
  # The schema registry, on port 8081 of the Service RELEASE.
  registry: false
  # The REST proxy, on port 8082.
  rest: false
  # The console, on port 8080.
  console: false
  # Further names under which these are reached, such as an Ingress's.
  hosts: []

tiering:
  # The object store for tiered topics and backups, such as s3://BUCKET/PREFIX.
  url: ""
  # The URL of a server other than the cloud's own, such as MinIO.
  endpoint: ""
  region: ""
  # A Secret whose entries become variables, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
  credentialsSecret: ""

# For the Prometheus Operator.
serviceMonitor:
  enabled: false
  labels: {}
  # Further fields of its endpoint, such as interval or basicAuth.
  endpoint: {}

# Any of docs/reference/settings.md, such as `num.partitions: 6`. Passwords and keys are refused,
# and so are the settings that give a node its identity and addresses.
settings: {}
# Settings from Secrets, such as `delegation.token.secret.key: {name: tokens, key: secret}`.
secretSettings: {}

# These go into the nodes' pods as they are.
env: []
volumes: []
volumeMounts: []
podAnnotations: {}
podLabels: {}
affinity: {}
priorityClassName: ""
# An existing ServiceAccount, such as one with a role for the object store.
serviceAccountName: ""

# These also go into the pods of the hooks.
nodeSelector: {}
tolerations: []
podSecurityContext:
  runAsNonRoot: true
  # On OpenShift, which assigns a group, the chart leaves this one out.
  fsGroup: 9092
  fsGroupChangePolicy: OnRootMismatch
  # Where this profile denies io_uring, the broker uses epoll. For io_uring, install
  # packaging/seccomp.json on the Kubernetes nodes, and name it with the type Localhost.
  seccompProfile: {type: RuntimeDefault}
