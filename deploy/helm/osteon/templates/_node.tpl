{{- define "osteon.node" -}}
env:
  - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
  - {name: POD_INDEX, valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}}
  - {name: OSTEON_DIR, value: /data/node}
  - {name: OSTEON_CONFIG, value: /config/osteon.yaml}
  - {name: OSTEON_LINK, value: "0.0.0.0:7400"}
  - {name: OSTEON_DIMSE, value: "0.0.0.0:11112"}
  {{- if (.Values.hl7).port }}
  - {name: OSTEON_HL7, value: "0.0.0.0:2575"}
  {{- end }}
  {{- if (.Values.copy).ca }}
  - {name: SSL_CERT_DIR, value: /copy-ca} # in addition to the image's bundle
  {{- end }}
  {{- if .Values.advertise }}
  - {name: OSTEON_ADVERTISE, value: {{ .Values.advertise | replace "%d" "$(POD_INDEX)" | quote }}}
  {{- else }}
  - {name: OSTEON_ADVERTISE, value: "$(POD_NAME).osteon-{{ .Values.site }}-link.{{ .Release.Namespace }}.svc:7400"}
  {{- end }}
  {{- $goLimit := include "osteon.goMemoryLimit" . }}
  {{- range .Values.extraEnv }}
  {{- if eq .name "GOMEMLIMIT" }}{{ $goLimit = "" }}{{ end }}
  - {{ toJson . }}
  {{- end }}
  {{- with $goLimit }}
  - {name: GOMEMLIMIT, value: {{ quote . }}}
  {{- end }}
resources: {{ toJson .Values.resources }}
securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
volumeMounts:
  - {name: data, mountPath: /data}
  - {name: tokens, mountPath: /tokens, readOnly: true}
  - {name: config, mountPath: /config, readOnly: true}
  {{- if .Values.web.tls }}
  - {name: web, mountPath: /web, readOnly: true}
  {{- end }}
  {{- if .Values.dimse.tls }}
  - {name: dicom-tls, mountPath: /dicom-tls, readOnly: true}
  {{- end }}
  {{- if (.Values.copy).credentials }}
  - {name: copy, mountPath: /copy, readOnly: true}
  {{- end }}
  {{- if (.Values.copy).ca }}
  - {name: copy-ca, mountPath: /copy-ca, readOnly: true}
  {{- end }}
  {{- range .Values.extraVolumeMounts }}
  - {{ toJson . }}
  {{- end }}
{{- end }}

{{- /* 90 % of the memory limit, in bytes. The rest is for memory that Go's collector does not count. */}}
{{- define "osteon.goMemoryLimit" -}}
{{- with ((.Values.resources).limits).memory }}
{{- $units := dict "" 1 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 }}
{{- $unit := regexFind "[A-Za-z]*$" (toString .) }}
{{- $bytes := mulf (trimSuffix $unit (toString .)) (get $units $unit) 0.9 | int64 }}
{{- if $bytes }}{{ $bytes }}{{ else if ne (toString .) "0" }}{{ fail "resources.limits.memory: want a size such as 2Gi or 1500M" }}{{ end }}
{{- end }}
{{- end }}

{{- define "osteon.config" -}}
{{- $config := deepCopy .Values.config }}
{{- if .Values.web.tls }}
{{- $config = mustMergeOverwrite $config (dict "http" (dict "listen" "0.0.0.0:8443" "tls_cert" "/web/tls.crt" "tls_key" "/web/tls.key")) }}
{{- end }}
{{- if .Values.dimse.tls }}
{{- $config = mustMergeOverwrite $config (dict "dimse" (dict "tls" (dict "listen" "0.0.0.0:2762" "cert" "/dicom-tls/tls.crt" "key" "/dicom-tls/tls.key"))) }}
{{- end }}
{{- if (.Values.copy).credentials }}
{{- $config = mustMergeOverwrite $config (dict "copy" (dict "credentials" "/copy/credentials")) }}
{{- end }}
{{- toYaml $config }}
{{- end }}
