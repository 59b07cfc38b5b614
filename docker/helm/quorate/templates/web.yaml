{{- $web := dict "root" . "component" "web" -}}
{{- if not .Values.maintenance }}
{{ include "quorate.deployment" $web }}
      containers:
        - {{- include "quorate.container" $web | nindent 10 }}
          command:
            - quorate
            - web
            - --host
            - {{ quote .Values.web.listenAddress }}
            - --port
            - {{ quote .Values.web.port }}
            - --workers
            - {{ quote .Values.web.processes }}
          ports:
            - {name: http, containerPort: {{ .Values.web.port }}}
          startupProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 150
          # /livez depends on nothing, so an outage of Postgres or Redis restarts no pod.
          livenessProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
            timeoutSeconds: 3
            failureThreshold: 2
          lifecycle:
            preStop:
              exec:
                command: [sleep, {{ quote .Values.web.drainSeconds }}]
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "quorate.metadata" $web | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  selector:
    {{- include "quorate.selector" $web | nindent 4 }}
  ports:
    - {name: http, port: {{ .Values.service.port }}, targetPort: http}
