{{- range $component := concat (list "web" "worker") ($.Values.worker.queues | default dict | keys | sortAlpha) }}
{{- $budget := (get $.Values $component | default $.Values.worker).disruptionBudget }}
{{- $context := dict "root" $ "component" $component }}
{{- if $budget.enabled }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "quorate.metadata" $context | nindent 2 }}
spec:
  maxUnavailable: {{ $budget.maxUnavailable }}
  # While Postgres is down no web pod is ready, and that must not block the drain of a machine.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "quorate.selector" $context | nindent 6 }}
{{- end }}
{{- end }}
