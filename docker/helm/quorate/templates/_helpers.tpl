{{/* The prefix of all object names. It leaves room for a suffix within the 63 characters of a label. */}}
{{- define "quorate.name" -}}
{{- contains "quorate" .Release.Name | ternary .Release.Name (printf "%s-quorate" .Release.Name) | trunc 54 | trimSuffix "-" -}}
{{- end }}

{{- define "quorate.releaseSelector" -}}
app.kubernetes.io/name: quorate
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* The following templates take a dictionary with `root` (the chart's context) and `component`. */}}
{{- define "quorate.selector" -}}
{{ include "quorate.releaseSelector" .root }}
app.kubernetes.io/component: {{ .component }}
{{- end }}

{{- define "quorate.labels" -}}
{{ include "quorate.selector" . }}
app.kubernetes.io/version: {{ .root.Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .root.Release.Service }}
{{- end }}

{{- define "quorate.metadata" -}}
name: {{ include "quorate.name" .root }}-{{ .component }}
namespace: {{ .root.Release.Namespace | quote }}
labels:
  {{- include "quorate.labels" . | nindent 2 }}
{{- end }}

{{- define "quorate.podMetadata" -}}
labels:
  {{- merge (include "quorate.labels" . | fromYaml) .root.Values.podLabels | toYaml | nindent 2 }}
{{- with .root.Values.podAnnotations }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* The fields that all pods share. They satisfy the Pod Security Standard "restricted". */}}
{{- define "quorate.podSpec" -}}
{{- $values := .root.Values -}}
automountServiceAccountToken: false
# Otherwise a Service called "email" would set EMAIL_PORT, for example.
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  seccompProfile: {type: RuntimeDefault}
{{- with $values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- range $field := list "serviceAccountName" "priorityClassName" "nodeSelector" "tolerations" "affinity" }}
{{- with get $values $field }}
{{ dict $field . | toYaml }}
{{- end }}
{{- end }}
volumes:
  - name: tmp
    {{- if eq .component "maintenance" }}
    # A dump is too large for memory.
    emptyDir: {}
    {{- else }}
    emptyDir: {medium: Memory, sizeLimit: 64Mi}
    {{- end }}
  - name: secrets
    projected:
      defaultMode: 288 # 0440
      sources:
        {{- range $setting, $source := $values.secrets }}
        - secret:
            name: {{ $source.name | default $values.secretName | quote }}
            items:
              - key: {{ $source.key | default $setting | quote }}
                path: {{ quote $setting }}
        {{- end }}
  {{- with $values.caBundle.configMap }}
  - name: ca
    configMap:
      name: {{ quote . }}
      items:
        - key: {{ quote $values.caBundle.key }}
          path: ca.crt
  {{- end }}
  {{- with $values.extraVolumes }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{/* The fields that all containers share. */}}
{{- define "quorate.container" -}}
{{- $values := .root.Values -}}
name: {{ .component }}
image: "{{ $values.image.repository }}:{{ $values.image.tag | default .root.Chart.AppVersion }}{{ with $values.image.digest }}@{{ . }}{{ end }}"
imagePullPolicy: {{ $values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
resources:
  {{- toYaml (get $values (eq .component "maintenance" | ternary "migration" .component) | default $values.worker).resources | nindent 2 }}
env:
  - name: DJANGO_SETTINGS_MODULE
    value: config.settings.production
  - name: ALLOWED_HOSTS
    value: {{ prepend $values.extraHosts $values.host | join "," | quote }}
  - name: FORWARDED_ALLOW_IPS
    value: {{ join "," $values.trustedProxies | quote }}
  {{- with $values.worker.queues }}
  - name: SEPARATE_QUEUES
    value: {{ keys . | sortAlpha | join "," | quote }}
  {{- end }}
  {{- range $setting, $_ := $values.secrets }}
  - name: {{ $setting }}_FILE
    value: /run/secrets/quorate/{{ $setting }}
  {{- end }}
  {{- if $values.caBundle.configMap }}
  {{- range list "SSL_CERT_FILE" "REQUESTS_CA_BUNDLE" }}
  - name: {{ . }}
    value: /etc/quorate-ca/ca.crt
  {{- end }}
  {{- end }}
  {{- range $setting, $value := $values.settings }}
  - name: {{ quote $setting }}
    {{- /* Helm reads numbers as floats, and would print a large one with an exponent. */}}
    value: {{ kindIs "string" $value | ternary $value (int64 $value) | quote }}
  {{- end }}
volumeMounts:
  - {name: tmp, mountPath: /tmp}
  - {name: secrets, mountPath: /run/secrets/quorate, readOnly: true}
  {{- if $values.caBundle.configMap }}
  - {name: ca, mountPath: /etc/quorate-ca, readOnly: true}
  {{- end }}
  {{- if eq .component "backup" }}
  - {name: backups, mountPath: /var/backups/quorate}
  {{- end }}
  {{- with $values.extraVolumeMounts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{/* A Deployment up to its pod's containers. A new pod is available before an old one stops. */}}
{{- define "quorate.deployment" -}}
{{- $own := get .root.Values .component | default (get (.root.Values.worker.queues | default dict) .component) -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "quorate.metadata" . | nindent 2 }}
spec:
  {{- if not (dig "autoscaling" "enabled" false $own) }}
  replicas: {{ $own.replicas }}
  {{- end }}
  # A process that exits because of an invalid setting must not count as available.
  minReadySeconds: 10
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  selector:
    matchLabels:
      {{- include "quorate.selector" . | nindent 6 }}
  template:
    metadata:
      {{- include "quorate.podMetadata" . | nindent 6 }}
    spec:
      {{- include "quorate.podSpec" . | nindent 6 }}
      # A process needs up to 35 seconds to finish its running requests or tasks.
      terminationGracePeriodSeconds: {{ add 35 ($own.drainSeconds | default 0) }}
      topologySpreadConstraints:
        {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "quorate.selector" $ | nindent 14 }}
        {{- end }}
{{- end }}
