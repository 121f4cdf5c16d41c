{{/* What the pods of nodes and hooks share. */}}

{{/* Immutable in a StatefulSet, and so the same as in the manifest of earlier releases. */}}
{{- define "corelog.selector" -}}
{app.kubernetes.io/name: {{ .Release.Name | quote }}}
{{- end -}}

{{- define "corelog.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $name, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" }}
{{- if $value }}
{{ $name }}: {{- toYaml $value | nindent 2 }}
{{- end }}
{{- end }}
{{- end -}}

{{/* A container that runs files of scripts/, joined. Takes the root, and then their names. The
text is inline because a hook runs before the release's ConfigMaps change. */}}
{{- define "corelog.container" -}}
{{- $root := first . -}}
image: {{ toYaml $root.Values.image }}
imagePullPolicy: {{ $root.Values.imagePullPolicy }}
command:
  - bash
  - -euc
  - |
    {{- range rest . }}
    {{- $script := $root.Files.Get (print "scripts/" .) }}
    {{- regexReplaceAll "(?m)^ *#.*\n" $script "" | trim | nindent 4 }}
    {{- end }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end -}}

{{- define "corelog.domain" -}}
- name: NAMESPACE
  valueFrom:
    fieldRef: {fieldPath: metadata.namespace}
- name: DOMAIN
  value: {{ .Release.Name }}-nodes.$(NAMESPACE).svc
{{- end -}}

{{/* With this annotation, volume and variable, commands in a pod use the node's certificate. */}}
{{- define "corelog.clientAnnotation" -}}
corelog/client-properties: |
  security.protocol=SSL
  {{- include "corelog.keystore" . | replace ": " "=" | nindent 2 }}
{{- end -}}

{{- define "corelog.tlsVolume" -}}
- name: tls
  projected:
    defaultMode: 0440
    sources:
      - secret:
          name: {{ .tlsSecret | quote }}
          items:
            - {key: {{ quote .keystoreKey }}, path: keystore.pem}
            - {key: {{ quote .truststoreKey }}, path: truststore.pem}
      - downwardAPI:
          items:
            - path: client.properties
              fieldRef: {fieldPath: "metadata.annotations['corelog/client-properties']"}
{{- end -}}

{{- define "corelog.clientVariable" -}}
- {name: CORELOG_COMMAND_CONFIG, value: /etc/corelog/tls/client.properties}
{{- end -}}

{{/* For scripts/api. Only the container that needs the token mounts this volume. */}}
{{- define "corelog.apiVolume" -}}
- name: api
  projected:
    sources:
      - serviceAccountToken: {path: token}
      - configMap: {name: kube-root-ca.crt}
{{- end -}}
