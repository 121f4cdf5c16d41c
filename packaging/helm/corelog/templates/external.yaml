{{- $external := .Values.external -}}
{{- if $external.type }}
{{- /* The first Service is for any ready pod. Each further one is for one pod. */}}
{{- range $index, $id := prepend (until (int .Values.nodes) | toStrings) "bootstrap" }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $.Release.Name }}-external{{ if $index }}-{{ $id }}{{ end }}
  {{- with $external.annotations }}
  annotations:
    {{- range $name, $value := . }}
    {{ $name }}: {{ replace "{id}" $id $value | quote }}
    {{- end }}
  {{- end }}
spec:
  type: {{ $external.type }}
  {{- if $index }}
  # A broker may lead partitions before its pod is ready, and while the pod terminates.
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: {{ $.Release.Name }}-{{ $id }}}
  {{- else }}
  selector: {{ include "corelog.selector" $ }}
  {{- end }}
  {{- with $external.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  ports:
    - name: kafka
      port: {{ $external.port }}
      targetPort: external
      {{- if eq $external.type "NodePort" }}
      nodePort: {{ add $external.nodePort $index }}
      {{- end }}
{{- end }}
{{- end }}
