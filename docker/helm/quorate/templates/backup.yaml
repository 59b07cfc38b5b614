{{- /*
This is no CronJob, because `helm --wait` would never end for a volume that only binds when its first pod starts. The pod
keeps running during maintenance, so that a backup can be copied out of it.
*/}}
{{- if .Values.backup.enabled }}
{{- $context := dict "root" . "component" "backup" -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "quorate.metadata" $context | nindent 2 }}
spec:
  replicas: 1
  podManagementPolicy: Parallel
  # The Service does not exist, because nothing connects to this pod.
  serviceName: {{ include "quorate.name" . }}-backup
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels:
      {{- include "quorate.selector" $context | nindent 6 }}
  template:
    metadata:
      {{- include "quorate.podMetadata" $context | nindent 6 }}
    spec:
      {{- include "quorate.podSpec" $context | nindent 6 }}
      containers:
        - {{- include "quorate.container" $context | nindent 10 }}
          command:
            - sh
            - -c
            - >-
              trap 'exit 0' TERM; while :; do
              quorate manage backup make --daily --keep-days {{ int .Values.backup.keepDays }} /var/backups/quorate;
              sleep 3600 & wait; done
  volumeClaimTemplates:
    - metadata: {name: backups}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.backup.storageClassName }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ quote .Values.backup.size }}}
{{- end }}
