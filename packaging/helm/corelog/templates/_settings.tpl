{{/* The ports of the enabled services, by name. */}}
{{- define "corelog.servicePorts" -}}
{{- range $name, $port := dict "registry" 8081 "rest" 8082 "console" 8080 }}
{{- if get $.Values.services $name }}
{{ $name }}: {{ $port }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "corelog.keystore" -}}
ssl.keystore.type: PEM
ssl.keystore.location: /run/keystore/keystore.pem
ssl.truststore.type: PEM
ssl.truststore.location: /run/keystore/truststore.pem
{{- end -}}

{{/* The settings of a node with the controller role. scripts/start adapts them to each pod. */}}
{{- define "corelog.listeners" -}}
{{- $v := .Values -}}
{{- $voters := list -}}
{{- range until (int $v.controllers) -}}
  {{- $voters = append $voters (printf "%d@%s-%d.$(DOMAIN):9093" . $.Release.Name .) -}}
{{- end -}}
{{- $protocol := "PLAINTEXT" -}}
{{- $own := "PLAINTEXT://%[1]s:9092,CONTROLLER://%[1]s:9093" -}}
{{- $map := "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT" -}}
{{- if $v.security.tlsSecret -}}
  {{- $protocol = eq $v.security.clients "sasl" | ternary "SASL_SSL" "SSL" -}}
  {{- $own = "CLIENTS://%[1]s:9092,CONTROLLER://%[1]s:9093,NODES://%[1]s:9094" -}}
  {{- $map = printf "CLIENTS:%s,CONTROLLER:SSL,NODES:SSL" $protocol -}}
{{- end }}
controller.quorum.voters: {{ join "," $voters }}
controller.listener.names: CONTROLLER
listeners: {{ printf $own "" }}{{ if $v.external.type }},EXTERNAL://:9095{{ end }}
advertised.listeners: {{ printf $own "$(POD).$(DOMAIN)" }}
{{- if $v.external.type }}
listener.security.protocol.map: {{ $map }},EXTERNAL:{{ $protocol }}
{{- else if $v.security.tlsSecret }}
listener.security.protocol.map: {{ $map }}
{{- end }}
{{- end -}}

{{- define "corelog.security" -}}
{{- $node := printf "User:%s" .nodeSubject -}}
{{ include "corelog.keystore" . }}
inter.broker.listener.name: NODES
{{- /* A SASL_SSL listener ignores this. */}}
ssl.client.auth: required
{{- if eq .clients "sasl" }}
sasl.enabled.mechanisms: SCRAM-SHA-512,SCRAM-SHA-256
{{- end }}
authorizer.class.name: org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users: {{ prepend .superUsers $node | join ";" | quote }}
node.principals: {{ printf "*=%s" $node | quote }}
{{- end -}}

{{/* All that the chart sets. From three nodes on, their number changes nothing here, so that
scaling restarts no pod. min.insync.replicas is left to its default, since a cluster would store the
value of its first size. */}}
{{- define "corelog.settings" -}}
{{- $v := .Values -}}
{{- include "corelog.listeners" . }}
{{- if $v.security.tlsSecret }}
{{ include "corelog.security" $v.security }}
{{- end }}
default.replication.factor: {{ min 3 $v.nodes | quote }}
{{- if lt (int $v.nodes) 3 }}
offsets.topic.replication.factor: {{ quote $v.nodes }}
transaction.state.log.replication.factor: {{ quote $v.nodes }}
transaction.state.log.min.isr: "1"
{{- end }}
{{- if $v.racks.enabled }}
replica.selector.class: org.apache.kafka.common.replica.RackAwareReplicaSelector
{{- end }}
{{- with include "corelog.servicePorts" . | fromYaml }}
{{- range $name, $port := . }}
{{ replace "registry" "schema.registry" $name }}.listener: 0.0.0.0:{{ $port }}
{{- end }}
{{- $hosts := list $.Release.Name }}
{{- range list "" ".svc" ".svc.cluster.local" }}
{{- $hosts = append $hosts (print $.Release.Name ".$(NAMESPACE)" .) }}
{{- end }}
services.allowed.hosts: {{ concat $hosts $v.services.hosts | join "," | quote }}
{{- end }}
{{- range $name, $value := pick $v.tiering "url" "endpoint" "region" }}
{{- if $value }}
remote.log.storage.{{ $name }}: {{ quote $value }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The settings as variables. In the pod template, a change of them rolls the pods. */}}
{{- define "corelog.variables" -}}
{{- $all := dict -}}
{{- range $name, $value := include "corelog.settings" . | fromYaml -}}
  {{- $_ := set $all $name (dict "value" $value) -}}
{{- end -}}
{{- range $name, $value := .Values.settings -}}
  {{- /* toString would write a large number with an exponent. Kubernetes reads $$ as $. */ -}}
  {{- $text := kindIs "string" $value | ternary $value (toJson $value) | replace "$" "$$" -}}
  {{- $_ := set $all $name (dict "value" $text) -}}
{{- end -}}
{{- range $name, $entry := .Values.secretSettings -}}
  {{- $_ := set $all $name (dict "valueFrom" (dict "secretKeyRef" $entry)) -}}
{{- end -}}
{{- range $name, $source := $all }}
- name: CORELOG_{{ $name | replace "_" "__" | replace "-" "___" | replace "." "_" | upper }}
  {{- toYaml $source | nindent 2 }}
{{- end }}
{{- end -}}
