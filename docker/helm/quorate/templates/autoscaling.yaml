{{- range $component := list "web" "worker" }}
{{- $own := get $.Values $component }}
{{- if and $own.autoscaling.enabled (not $.Values.maintenance) }}
{{- if not (dig "requests" "cpu" "" $own.resources) }}
{{- fail (printf "Autoscaling compares CPU usage with the request. Set %s.resources.requests.cpu." $component) }}
{{- end }}
{{- if gt (int $own.autoscaling.minReplicas) (int $own.autoscaling.maxReplicas) }}
{{- fail (printf "%s.autoscaling.minReplicas must not exceed maxReplicas." $component) }}
{{- end }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  {{- include "quorate.metadata" (dict "root" $ "component" $component) | nindent 2 }}
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: Deployment
    name: {{ include "quorate.name" $ }}-{{ $component }}
  minReplicas: {{ $own.autoscaling.minReplicas }}
  maxReplicas: {{ $own.autoscaling.maxReplicas }}
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: {type: Utilization, averageUtilization: {{ $own.autoscaling.targetCPUUtilization }}}
{{- end }}
{{- end }}
