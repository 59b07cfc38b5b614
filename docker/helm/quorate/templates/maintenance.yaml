{{- /* The Deployments are removed meanwhile. Setting their replicas to 0 would conflict with an autoscaler. */}}
{{- if .Values.maintenance }}
{{- $context := dict "root" . "component" "maintenance" -}}
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "quorate.name" . }}-maintenance
  namespace: {{ .Release.Namespace | quote }}
  {{- include "quorate.podMetadata" $context | nindent 2 }}
spec:
  {{- include "quorate.podSpec" $context | nindent 2 }}
  containers:
    - {{- include "quorate.container" $context | nindent 6 }}
      command: [sh, -c, "trap 'exit 0' TERM; sleep infinity & wait"]
{{- end }}
