{{- include "corelog.checks" . -}}
{{- $v := .Values -}}
{{- $tls := $v.security.tlsSecret -}}
{{- $http := get $v.settings "http.security.protocol" | toString -}}
{{- $scheme := hasSuffix "SSL" $http | ternary ", scheme: HTTPS" "" -}}
{{- $peerWait := $v.peerWaitSeconds | default 600 | int -}}
{{- /* One StatefulSet has all nodes, because two would each stop a pod at the same time. */ -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  annotations:
    corelog/controllers: {{ quote $v.controllers }}
    corelog/tls: {{ empty $tls | not | quote }}
spec:
  serviceName: {{ .Release.Name }}-nodes
  # Before you lower this by hand, decommission the nodes that leave.
  replicas: {{ $v.nodes }}
  # The first pod cannot become ready alone.
  podManagementPolicy: Parallel
  # An earlier image is ready while it still catches up. This is its time before the next pod stops.
  minReadySeconds: {{ $v.minReadySeconds }}
  selector:
    matchLabels: {{ include "corelog.selector" . }}
  template:
    metadata:
      labels:
        {{- merge (dict "app.kubernetes.io/name" .Release.Name) $v.podLabels | toYaml | nindent 8 }}
      {{- if or $tls $v.podAnnotations }}
      annotations:
        {{- if $tls }}{{ include "corelog.clientAnnotation" . | nindent 8 }}{{ end }}
        {{- with $v.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- end }}
    spec:
      {{- include "corelog.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ add $peerWait $v.terminationGracePeriodSeconds }}
      {{- if or $v.serviceAccountName $v.racks.enabled }}
      serviceAccountName: {{ $v.serviceAccountName | default .Release.Name | quote }}
      {{- end }}
      {{- with $v.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- with include "corelog.affinity" . | fromYaml }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{ include "corelog.selector" . }}
      {{- if $v.racks.enabled }}
        # With fewer racks than minDomains, maxSkew is a limit for each rack, whatever the others
        # have. So a controller that has fitted once can always return to its volume.
        - topologyKey: {{ $v.racks.label }}
          maxSkew: {{ include "corelog.controllersPerRack" . }}
          minDomains: 10000
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {{ include "corelog.selector" . }}
            matchExpressions:
              - key: apps.kubernetes.io/pod-index
                operator: In
                values: {{ until (int $v.controllers) | toStrings | toJson }}
      initContainers:
        - name: rack
          {{- include "corelog.container" (list . "api" "rack") | nindent 10 }}
          env:
            - {name: LABEL, value: {{ quote $v.racks.label }}}
            - name: NODE
              valueFrom:
                fieldRef: {fieldPath: spec.nodeName}
          resources: {{- toYaml $v.resources | nindent 12 }}
          volumeMounts:
            - {name: api, mountPath: /run/api}
            - {name: rack, mountPath: /run/rack}
      {{- end }}
      containers:
        - name: corelog
          {{- $scripts := empty $tls | ternary (list .) (list . "keystore" "follow-keystore") }}
          {{- include "corelog.container" (append $scripts "start") | nindent 10 }}
          lifecycle:
            preStop:
              exec:
                command:
                  - bash
                  - -euc
                  - |
                    exec 2>>/proc/1/fd/2 || true
                    {{- include "corelog.scripts" (list . "stop") | trim | nindent 20 }}
          {{- with $v.tiering.credentialsSecret }}
          envFrom:
            - secretRef: {name: {{ quote . }}}
          {{- end }}
          env:
            - name: POD
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            {{- include "corelog.domain" . | nindent 12 }}
            - name: CORELOG_NODE_ID
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}
            - {name: DNS_CACHE_SECONDS, value: {{ quote $v.dnsCacheSeconds }}}
            - {name: PEER_WAIT_SECONDS, value: {{ quote $peerWait }}}
            {{- include "corelog.variables" . | trim | nindent 12 }}
            {{- if $tls }}
            {{- include "corelog.clientVariable" . | nindent 12 }}
            - {name: CORELOG_BOOTSTRAP, value: "$(POD).$(DOMAIN):9094"}
            {{- end }}
            {{- if $v.external.type }}
            - name: EXTERNAL_HOST
              {{- with $v.external.host }}
              value: {{ replace "{id}" "$(CORELOG_NODE_ID)" . | quote }}
              {{- else }}
              valueFrom:
                fieldRef: {fieldPath: status.hostIP}
              {{- end }}
            {{- if eq $v.external.type "NodePort" }}
            - {name: FIRST_NODE_PORT, value: {{ add1 $v.external.nodePort | quote }}}
            {{- else }}
            - {name: EXTERNAL_PORT, value: {{ quote $v.external.port }}}
            {{- end }}
            {{- end }}
            {{- with $v.env }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: controller, containerPort: 9093}
            - {name: http, containerPort: 9404}
            {{- if $tls }}
            - {name: nodes, containerPort: 9094}
            {{- end }}
            {{- if $v.external.type }}
            - {name: external, containerPort: 9095}
            {{- end }}
            {{- range $name, $port := include "corelog.servicePorts" . | fromYaml }}
            - {name: {{ $name }}, containerPort: {{ $port }}}
            {{- end }}
          # The number of shards and their memory follow from the limits.
          resources: {{- toYaml $v.resources | nindent 12 }}
          # /healthz also succeeds during recovery, and while there is no quorum.
          startupProbe:
            httpGet: {path: /healthz, port: http{{ $scheme }}}
            initialDelaySeconds: {{ $v.dnsCacheSeconds }}
            periodSeconds: 2
            timeoutSeconds: 6
            failureThreshold: 60
            terminationGracePeriodSeconds: {{ $v.terminationGracePeriodSeconds }}
          livenessProbe:
            httpGet: {path: /healthz, port: http{{ $scheme }}}
            timeoutSeconds: 6
            failureThreshold: 6
            terminationGracePeriodSeconds: {{ $v.terminationGracePeriodSeconds }}
          # An update or an eviction stops the next pod only when this pod's replicas are in sync.
          # With full disks, clients must still be able to read and to delete topics.
          readinessProbe:
            httpGet:
              path: /readyz?include=replicas&exclude=disk&exclude=partitions
              port: http
              {{- if $scheme }}
              scheme: HTTPS
              {{- end }}
            periodSeconds: 5
            timeoutSeconds: 6
          volumeMounts:
            - {name: data, mountPath: /var/lib/corelog}
            {{- if $tls }}{{ include "corelog.tlsMounts" . | nindent 12 }}{{ end }}
            {{- if $v.racks.enabled }}
            - {name: rack, mountPath: /run/rack, readOnly: true}
            {{- end }}
            {{- with $v.volumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      {{- if or $tls $v.racks.enabled $v.volumes }}
      volumes:
        {{- if $tls }}{{ include "corelog.tlsVolume" $v.security | nindent 8 }}{{ end }}
        {{- if $v.racks.enabled }}
        {{- include "corelog.apiVolume" . | nindent 8 }}
        - {name: rack, emptyDir: {}}
        {{- end }}
        {{- with $v.volumes }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $v.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ $v.storage.size }}}
