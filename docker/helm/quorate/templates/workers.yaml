{{- /*
The worker and beat have no probes. They receive no requests and reconnect by themselves, and their heartbeats pass
through Redis, whose outage must not restart them. The alerts report a missing heartbeat.
*/}}
{{- if not .Values.maintenance }}
{{- range concat (list "worker" "beat") ($.Values.worker.queues | default dict | keys | sortAlpha) }}
{{- $context := dict "root" $ "component" . }}
---
{{ include "quorate.deployment" $context }}
      containers:
        - {{- include "quorate.container" $context | nindent 10 }}
          command: [quorate, {{ has . (list "worker" "beat") | ternary . (printf "worker, --queues, %s" .) }}]
{{- end }}
{{- end }}
