# Generated from the chart in packaging/helm by packaging/kubernetes/generate.
#
# Three nodes, each a broker and a controller, without authentication. Needs Kubernetes 1.28.
# Push the Dockerfile's image to your registry, name it in `image` below, and run:
#
#   kubectl apply --filename packaging/kubernetes/corelog.yaml
#
# Clients in the Kubernetes cluster connect to corelog.NAMESPACE.svc:9092.
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: corelog
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: "corelog"}
---
apiVersion: v1
kind: Service
metadata:
  name: corelog
spec:
  selector: {app.kubernetes.io/name: "corelog"}
  ports:
    - {name: kafka, port: 9092}
---
apiVersion: v1
kind: Service
metadata:
  name: corelog-nodes
  labels: {app.kubernetes.io/name: "corelog", app.kubernetes.io/component: nodes}
spec:
  clusterIP: None
  # No node is ready before the controllers have found each other.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: "corelog"}
  ports:
    - {name: kafka, port: 9092}
    - {name: controller, port: 9093}
    - {name: http, port: 9404}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: corelog
  annotations:
    corelog/controllers: "3"
    corelog/tls: "false"
spec:
  serviceName: corelog-nodes
  # Before you lower this by hand, decommission the nodes that leave.
  replicas: 3
  # The first pod cannot become ready alone.
  podManagementPolicy: Parallel
  # An earlier image is ready while it still catches up. This is its time before the next pod stops.
  minReadySeconds: 60
  selector:
    matchLabels: {app.kubernetes.io/name: "corelog"}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: corelog
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 9092
        fsGroupChangePolicy: OnRootMismatch
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 720
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: "corelog"}
      containers:
        - name: corelog
          image: corelog
          imagePullPolicy: IfNotPresent
          command:
            - bash
            - -euc
            - |
              if [[ ,$CORELOG_CONTROLLER_QUORUM_VOTERS != *,$CORELOG_NODE_ID@* ]]; then
                export CORELOG_PROCESS_ROLES=broker
                CORELOG_LISTENERS=${CORELOG_LISTENERS/,CONTROLLER:*:9093/}
                CORELOG_ADVERTISED_LISTENERS=${CORELOG_ADVERTISED_LISTENERS/,CONTROLLER:*:9093/}
              fi
              if [[ -v EXTERNAL_HOST ]]; then
                [[ $EXTERNAL_HOST != *:* ]] || EXTERNAL_HOST=[$EXTERNAL_HOST]
                port=${EXTERNAL_PORT:-$((FIRST_NODE_PORT + CORELOG_NODE_ID))}
                CORELOG_ADVERTISED_LISTENERS+=,EXTERNAL://$EXTERNAL_HOST:$port
              fi
              if [[ -f /run/rack/name ]]; then
                CORELOG_BROKER_RACK=$(</run/rack/name)
                export CORELOG_BROKER_RACK
              fi
              if ((DNS_CACHE_SECONDS)) && [[ ! -e /dev/shm/address-is-known ]]; then
                echo "waiting $DNS_CACHE_SECONDS s for DNS caches to forget the last address" >&2
                trap 'exit 0' TERM
                sleep $((DNS_CACHE_SECONDS + 2)) &
                wait $!
                touch /dev/shm/address-is-known || true
              fi
              unset CORELOG_BOOTSTRAP CORELOG_COMMAND_CONFIG
              exec corelog start
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          lifecycle:
            preStop:
              exec:
                command:
                  - bash
                  - -euc
                  - |
                    exec 2>>/proc/1/fd/2 || true
                    TURN_SECONDS=5
                    failures=0
                    is_needed() {
                      local code=0
                      getent hosts "$DOMAIN" >/dev/null || return
                      corelog cluster drain "$CORELOG_NODE_ID" --dry-run --if-degraded >/dev/null || code=$?
                      failures=$((code == 1 ? failures + 1 : 0))
                      ((failures == 0 || failures > 2)) || return 0
                      ((code == 10))
                    }
                    pods=$(corelog cluster status --output json | grep -o -- "-[0-9]*\.$DOMAIN:" | sort -u | wc -l)
                    ((pods > 1)) || exit 0
                    round=$((TURN_SECONDS * (pods > CORELOG_NODE_ID ? pods : CORELOG_NODE_ID + 1)))
                    end=$(($(date +%s) + PEER_WAIT_SECONDS))
                    while true; do
                      now=$(date +%s)
                      pause=$((round - (now - CORELOG_NODE_ID * TURN_SECONDS) % round))
                      ((now + pause <= end)) || break
                      sleep "$pause"
                      is_needed || exit 0
                      echo "this node stops once the others are back and in sync" >&2
                    done
                    echo "this node waits no longer than peerWaitSeconds, and stops" >&2
          env:
            - name: POD
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
            - name: DOMAIN
              value: corelog-nodes.$(NAMESPACE).svc
            - name: CORELOG_NODE_ID
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}
            - {name: DNS_CACHE_SECONDS, value: "30"}
            - {name: PEER_WAIT_SECONDS, value: "600"}
            - name: CORELOG_ADVERTISED_LISTENERS
              value: PLAINTEXT://$(POD).$(DOMAIN):9092,CONTROLLER://$(POD).$(DOMAIN):9093
            - name: CORELOG_CONTROLLER_LISTENER_NAMES
              value: CONTROLLER
            - name: CORELOG_CONTROLLER_QUORUM_VOTERS
              value: 0@corelog-0.$(DOMAIN):9093,1@corelog-1.$(DOMAIN):9093,2@corelog-2.$(DOMAIN):9093
            - name: CORELOG_DEFAULT_REPLICATION_FACTOR
              value: "3"
            - name: CORELOG_LISTENERS
              value: PLAINTEXT://:9092,CONTROLLER://:9093
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: controller, containerPort: 9093}
            - {name: http, containerPort: 9404}
          # The number of shards and their memory follow from the limits.
          resources:
            limits:
              cpu: "1"
              memory: 2Gi
          # /healthz also succeeds during recovery, and while there is no quorum.
          startupProbe:
            httpGet: {path: /healthz, port: http}
            initialDelaySeconds: 30
            periodSeconds: 2
            timeoutSeconds: 6
            failureThreshold: 60
            terminationGracePeriodSeconds: 120
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            timeoutSeconds: 6
            failureThreshold: 6
            terminationGracePeriodSeconds: 120
          # An update or an eviction stops the next pod only when this pod's replicas are in sync.
          # With full disks, clients must still be able to read and to delete topics.
          readinessProbe:
            httpGet:
              path: /readyz?include=replicas&exclude=disk&exclude=partitions
              port: http
            periodSeconds: 5
            timeoutSeconds: 6
          volumeMounts:
            - {name: data, mountPath: /var/lib/corelog}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
