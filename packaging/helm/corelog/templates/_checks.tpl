{{/* Refusals that involve several values, or need a remedy that the schema cannot give. */}}
{{- define "corelog.checks" -}}
{{- $v := .Values -}}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,44}$" .Release.Name) -}}
  {{- fail "the release names Services: use a letter, and then at most 44 of a-z, 0-9 and -" -}}
{{- end -}}
{{- if lt (int $v.nodes) (int $v.controllers) -}}
  {{- fail "nodes must be at least controllers, since the first nodes are the controllers" -}}
{{- end -}}
{{- if not $v.security.tlsSecret -}}
  {{- if or $v.security.usersSecret $v.security.superUsers (ne $v.security.clients "sasl") -}}
    {{- fail "without security.tlsSecret nobody logs in, and the other security values are void" -}}
  {{- end -}}
  {{- if and $v.external.type (not $v.external.allowPlaintext) -}}
    {{- fail "external.type needs security.tlsSecret, or external.allowPlaintext=true" -}}
  {{- end -}}
{{- end -}}
{{- if and (eq $v.external.type "LoadBalancer") (not (contains "{id}" $v.external.host)) -}}
  {{- fail "LoadBalancer needs an external.host with {id}, such as kafka-{id}.example.com" -}}
{{- end -}}
{{- if and (or $v.tiering.endpoint $v.tiering.credentialsSecret) (not $v.tiering.url) -}}
  {{- fail "the other tiering values need tiering.url" -}}
{{- end -}}
{{- if hasKey $v.podLabels "app.kubernetes.io/name" -}}
  {{- fail "podLabels must not have app.kubernetes.io/name, which selects the pods" -}}
{{- end -}}
{{- $owned := list "node.id" "broker.id" "process.roles" "controller.quorum.voters"
  "controller.quorum.bootstrap.servers" "controller.quorum.auto.join.enable"
  "controller.listener.names" "listeners" "advertised.listeners" "listener.security.protocol.map"
  "inter.broker.listener.name" "security.inter.broker.protocol" "http.listener" "data.dir"
  "log.dir" "log.dirs" "super.users" -}}
{{- range keys $v.settings $v.secretSettings -}}
  {{- if has . $owned -}}
    {{- fail (printf "the chart sets %s from its other values" .) -}}
  {{- end -}}
{{- end -}}
{{- range $name, $value := $v.settings -}}
  {{- if or (regexMatch "(password|passphrase|secret|\\.key|jaas\\.config)$" $name)
    (regexMatch "://[^/]*@" (toString $value)) -}}
    {{- fail (printf "%s holds a secret: put it into a Secret, and use secretSettings" $name) -}}
  {{- end -}}
{{- end -}}
{{- end -}}
