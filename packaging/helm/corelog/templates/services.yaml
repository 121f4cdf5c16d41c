apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
spec:
  selector: {{ include "corelog.selector" . }}
  {{- if or .Values.services.rest .Values.services.console }}
  # Only one node knows a session of the console, or a consumer of the proxy.
  sessionAffinity: ClientIP
  {{- end }}
  ports:
    - {name: kafka, port: 9092}
    {{- range $name, $port := include "corelog.servicePorts" . | fromYaml }}
    - {name: {{ $name }}, port: {{ $port }}}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
  labels: {app.kubernetes.io/name: {{ .Release.Name | quote }}, app.kubernetes.io/component: nodes}
spec:
  clusterIP: None
  # No node is ready before the controllers have found each other.
  publishNotReadyAddresses: true
  selector: {{ include "corelog.selector" . }}
  ports:
    - {name: kafka, port: 9092}
    - {name: controller, port: 9093}
    - {name: http, port: 9404}
    {{- if .Values.security.tlsSecret }}
    - {name: nodes, port: 9094}
    {{- end }}
