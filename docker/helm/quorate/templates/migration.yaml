{{- if and .Values.migration.enabled (not .Values.maintenance) }}
{{- $migration := dict "root" . "component" "migration" -}}
# Helm runs this Job before it changes any other object, so the Job must not depend on one.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "quorate.metadata" $migration | nindent 2 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    # A failed Job stays, with its log.
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 2
  template:
    metadata:
      {{- include "quorate.podMetadata" $migration | nindent 6 }}
    spec:
      {{- include "quorate.podSpec" $migration | nindent 6 }}
      restartPolicy: Never
      containers:
        - {{- include "quorate.container" $migration | nindent 10 }}
          command: [quorate, manage, migrate, --no-input]
{{- end }}
