{{- /* The hooks compare the wanted values with the running cluster, and not with an earlier
revision. So they also hold for a rollback, after an interrupted upgrade, and for an install that
adopts pods or finds volumes. */ -}}
{{- $v := .Values -}}
{{- $tls := $v.security.tlsSecret -}}
{{- $before := printf "%s-before" .Release.Name -}}
{{- $events := dict "before" "pre-install,pre-upgrade,pre-rollback"
  "after" "post-install,post-upgrade,post-rollback" -}}
{{- range $kind := list "ServiceAccount" "Role" "RoleBinding" }}
---
apiVersion: {{ eq $kind "ServiceAccount" | ternary "v1" "rbac.authorization.k8s.io/v1" }}
kind: {{ $kind }}
metadata:
  name: {{ $before }}
  annotations:
    helm.sh/hook: {{ $events.before }}
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- if eq $kind "Role" }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [{{ quote $.Release.Name }}]
    verbs: [get]
  - apiGroups: [batch]
    resources: [jobs]
    resourceNames: [{{ $.Release.Name }}-after]
    verbs: [get]
  - {apiGroups: [""], resources: [pods], verbs: [get]}
{{- else if eq $kind "RoleBinding" }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $before }}}
subjects:
  - {kind: ServiceAccount, name: {{ $before }}, namespace: {{ quote $.Release.Namespace }}}
{{- end }}
{{- end }}
{{- range $hook, $event := $events }}
{{- $isBefore := eq $hook "before" }}
{{- $users := and (not $isBefore) $v.security.usersSecret }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $.Release.Name }}-{{ $hook }}
  annotations:
    helm.sh/hook: {{ $event }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: {{ $v.hookDeadlineSeconds | default 7200 | int }}
  template:
    metadata:
      # Not the nodes' name, by which Services select pods.
      labels: {app.kubernetes.io/name: {{ $.Release.Name }}-hook}
      {{- if $tls }}
      annotations: {{- include "corelog.clientAnnotation" $ | nindent 8 }}
      {{- end }}
    spec:
      {{- include "corelog.pod" $ | nindent 6 }}
      restartPolicy: Never
      {{- if $isBefore }}
      serviceAccountName: {{ $before }}
      {{- end }}
      containers:
        - name: {{ $hook }}
          {{- $scripts := $isBefore | ternary (list $ "api" "cluster") (list $ "cluster") }}
          {{- if $tls }}
          {{- $scripts = append $scripts "keystore" }}
          {{- if not $isBefore }}{{ $scripts = append $scripts "follow-keystore" }}{{ end }}
          {{- end }}
          {{- include "corelog.container" (append $scripts $hook) | nindent 10 }}
          env:
            {{- include "corelog.domain" $ | nindent 12 }}
            - {name: RELEASE, value: {{ quote $.Release.Name }}}
            - {name: NODES, value: {{ quote $v.nodes }}}
            - {name: CONTROLLERS, value: {{ quote $v.controllers }}}
            - name: CONTROLLERS_PER_RACK
              value: {{ include "corelog.controllersPerRack" $ | quote }}
            - {name: TLS, value: {{ empty $tls | not | quote }}}
            - {name: THROTTLE, value: {{ $v.scaling.throttle | default "" | quote }}}
            {{- $brokers := list }}
            {{- range until (int $v.controllers) }}
            {{- $port := empty $tls | ternary 9092 9094 }}
            {{- $brokers = append $brokers (printf "%s-%d.$(DOMAIN):%d" $.Release.Name . $port) }}
            {{- end }}
            - {name: CORELOG_BOOTSTRAP, value: {{ join "," $brokers | quote }}}
            {{- if $tls }}{{ include "corelog.clientVariable" $ | nindent 12 }}{{ end }}
          resources:
            requests: {cpu: 100m, memory: 64Mi}
            limits: {cpu: "1", memory: 1Gi}
          volumeMounts:
            {{- if $isBefore }}
            - {name: api, mountPath: /run/api}
            {{- end }}
            {{- if $tls }}{{ include "corelog.tlsMounts" $ | nindent 12 }}{{ end }}
            {{- if $users }}
            - {name: users, mountPath: /etc/corelog/users}
            {{- end }}
      volumes:
        {{- if $isBefore }}{{ include "corelog.apiVolume" $ | nindent 8 }}{{ end }}
        {{- if $tls }}{{ include "corelog.tlsVolume" $v.security | nindent 8 }}{{ end }}
        {{- if $users }}
        - name: users
          secret: {secretName: {{ quote $users }}, defaultMode: 0440}
        {{- end }}
{{- end }}
