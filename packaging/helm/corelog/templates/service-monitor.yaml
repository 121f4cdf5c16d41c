{{- with .Values.serviceMonitor }}
{{- if .enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $.Release.Name }}
  labels: {{ toJson .labels }}
spec:
  # The dashboard and the alerts tell clusters apart by their job.
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ $.Release.Name | quote }}
      app.kubernetes.io/component: nodes
  endpoints: {{- merge (dict "port" "http") .endpoint | list | toYaml | nindent 4 }}
{{- end }}
{{- end }}
