{{/* What the pods of nodes and hooks share. */}}

{{/* Immutable in a StatefulSet, and so the same as in the manifest of earlier releases. */}}
{{- define "corelog.selector" -}}
{app.kubernetes.io/name: {{ .Release.Name | quote }}}
{{- end -}}

{{- define "corelog.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- $context := .Values.podSecurityContext }}
{{- /* OpenShift assigns a group from the namespace's range, and rejects the image's. */}}
{{- $isOpenShift := .Capabilities.APIVersions.Has "security.openshift.io/v1" }}
{{- if and $isOpenShift $context (eq (int $context.fsGroup) 9092) }}
{{- $context = omit $context "fsGroup" }}
{{- end }}
securityContext: {{- toYaml $context | nindent 2 }}
{{- range $name, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" }}
{{- if $value }}
{{ $name }}: {{- toYaml $value | nindent 2 }}
{{- end }}
{{- end }}
{{- end -}}

{{/* Files of scripts/, joined. Takes the root, and then their names. The text is inline because a
hook runs before the release's ConfigMaps change. */}}
{{- define "corelog.scripts" -}}
{{- $root := first . -}}
{{- range rest . }}
{{ regexReplaceAll "(?m)^ *#.*\n" ($root.Files.Get (print "scripts/" .)) "" | trim }}
{{- end }}
{{- end -}}

{{/* A container that runs such files. */}}
{{- define "corelog.container" -}}
{{- $root := first . -}}
image: {{ toYaml $root.Values.image }}
imagePullPolicy: {{ $root.Values.imagePullPolicy }}
command:
  - bash
  - -euc
  - |
    {{- include "corelog.scripts" . | trim | nindent 4 }}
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

{{/* The Secret has one of two forms, and may not exist yet: see scripts/keystore. */}}
{{- define "corelog.tlsVolume" -}}
- {name: keystore, emptyDir: {medium: Memory}}
- name: tls
  projected:
    defaultMode: 0440
    sources:
      - secret:
          name: {{ .tlsSecret | quote }}
          optional: true
          items:
            - {key: {{ quote .keystoreKey }}, path: keystore.pem}
            - {key: tls.key, path: tls.key}
            - {key: tls.crt, path: tls.crt}
            - {key: {{ quote .truststoreKey }}, path: truststore.pem}
      - downwardAPI:
          items:
            - path: client.properties
              fieldRef: {fieldPath: "metadata.annotations['corelog/client-properties']"}
{{- end -}}

{{- define "corelog.tlsMounts" -}}
- {name: tls, mountPath: /etc/corelog/tls}
- {name: keystore, mountPath: /run/keystore}
{{- end -}}

{{/* The most controllers in one rack, or 0 without racks. */}}
{{- define "corelog.controllersPerRack" -}}
{{- $minority := max 1 (div .Values.controllers 2) -}}
{{- if .Values.racks.enabled }}{{ .Values.racks.maxControllers | default $minority }}
{{- else }}0{{ end -}}
{{- end -}}

{{/* The given affinity, and a preference for the rack with the fewest pods. A rule would keep a
restarted pod from its volume once another rack has no pods. This is no spread constraint, because
a patch confuses two of those with one topologyKey. */}}
{{- define "corelog.affinity" -}}
{{- $affinity := deepCopy (.Values.affinity | default dict) -}}
{{- if .Values.racks.enabled -}}
  {{- $pods := dict "matchLabels" (dict "app.kubernetes.io/name" .Release.Name) -}}
  {{- $term := dict "topologyKey" .Values.racks.label "labelSelector" $pods -}}
  {{- $name := "preferredDuringSchedulingIgnoredDuringExecution" -}}
  {{- $anti := $affinity.podAntiAffinity | default dict -}}
  {{- $weighted := dict "weight" 100 "podAffinityTerm" $term -}}
  {{- $terms := append (get $anti $name | default list) $weighted -}}
  {{- $_ := set $affinity "podAntiAffinity" (set $anti $name $terms) -}}
{{- end -}}
{{- toYaml $affinity -}}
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
