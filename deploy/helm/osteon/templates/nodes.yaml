{{- $name := printf "osteon-%v" .Values.site }}
{{- if not (regexMatch "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$" (toString .Values.site)) }}{{ fail "site: want lower case letters, digits and dashes" }}{{ end }}
{{- if and .Values.found (gt (int .Values.replicas) 1) }}{{ fail "found=true is for the first node alone: set replicas=1, see values.yaml" }}{{ end }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-link
  labels: {app: {{ $name }}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: {{ $name }}}
  ports:
    - {name: link-udp, port: 7400, protocol: UDP}
    - {name: link-tcp, port: 7400, protocol: TCP}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {app: {{ $name }}}
spec:
  type: {{ .Values.dimse.type }}
  {{- if ne .Values.dimse.type "ClusterIP" }}
  externalTrafficPolicy: Local # else AEs seem to call from the cluster's own addresses
  {{- end }}
  selector: {app: {{ $name }}}
  ports:
    - {name: dicom, port: {{ .Values.dimse.port }}, targetPort: 11112}
    {{- if .Values.dimse.tls }}
    - {name: dicom-tls, port: 2762, targetPort: 2762}
    {{- end }}
    {{- if (.Values.hl7).port }}
    - {name: hl7, port: {{ .Values.hl7.port }}, targetPort: 2575}
    {{- end }}
    {{- with regexFind "[0-9]+$" (toString (((.Values.config).hl7).tls).listen) }}
    - {name: hl7-tls, port: {{ . }}, targetPort: {{ . }}}
    {{- end }}
{{- if .Values.web.tls }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-web
  labels: {app: {{ $name }}}
spec:
  type: {{ .Values.web.type }}
  {{- if ne .Values.web.type "ClusterIP" }}
  externalTrafficPolicy: Local # the audit log and the limits on guessing need the caller's address
  {{- end }}
  selector: {app: {{ $name }}}
  ports:
    - {name: dicomweb, port: {{ .Values.web.port }}, targetPort: 8443}
{{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {app: {{ $name }}}
data:
  osteon.yaml: |
    {{- include "osteon.config" . | nindent 4 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: {{ $name }}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Values.site | quote }}
spec:
  serviceName: {{ $name }}-link
  replicas: {{ .Values.replicas }}
  podManagementPolicy: Parallel # after a power cut no node is ready before a majority has started
  minReadySeconds: 60 # an upgrade goes on to the next node once this one has caught up
  selector: {matchLabels: {app: {{ $name }}}}
  template:
    metadata:
      labels: {app: {{ $name }}}
      annotations: {osteon/config: {{ include "osteon.config" . | sha256sum }}} # a node reads its settings when it starts
    spec:
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      enableServiceLinks: false # variables that begin with OSTEON_ are settings
      securityContext:
        runAsUser: 10001
        runAsGroup: 10001
        runAsNonRoot: true
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch # else each start goes through all files, and opens the keys to the group
        seccompProfile: {type: RuntimeDefault}
        {{- with .Values.supplementalGroups }}
        supplementalGroups: {{ toJson . }}
        {{- end }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: {{ $name }}}}}
      initContainers:
        {{- with .Values.extraInitContainers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        - name: enrol
          image: {{ .Values.image }}
          args:
            {{- if .Values.found }}
            - init
            - --recovery-public-key={{ required "found=true needs recoveryPublicKey, see values.yaml; leave found out once the ring exists" .Values.recoveryPublicKey }}
            {{- else }}
            - join
            - "@/tokens/$(POD_NAME)"
            {{- end }}
            - --once
            - --name=$(POD_NAME)
            - --site={{ .Values.site }}
          {{- include "osteon.node" . | nindent 10 }}
      containers:
        - name: osteon
          image: {{ .Values.image }}
          args: [serve]
          {{- include "osteon.node" . | nindent 10 }}
          ports:
            - {name: dicom, containerPort: 11112}
          readinessProbe: {exec: {command: [/osteon, status, --stores]}, periodSeconds: 5, timeoutSeconds: 5}
      volumes:
        - name: tokens
          secret: {secretName: {{ .Values.tokens }}, optional: true}
        - name: config
          configMap: {name: {{ $name }}}
        {{- with .Values.web.tls }}
        - name: web
          secret: {secretName: {{ . }}}
        {{- end }}
        {{- with .Values.dimse.tls }}
        - name: dicom-tls
          secret: {secretName: {{ . | quote }}}
        {{- end }}
        {{- with (.Values.copy).credentials }}
        - name: copy
          secret: {secretName: {{ . | quote }}, items: [{key: credentials, path: credentials}]}
        {{- end }}
        {{- with (.Values.copy).ca }}
        - name: copy-ca
          secret: {secretName: {{ . | quote }}, items: [{key: ca.crt, path: ca.crt}]}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources: {requests: {storage: {{ .Values.storage }}}}
