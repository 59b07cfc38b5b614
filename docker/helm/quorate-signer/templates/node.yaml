apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "signer.metadata" . | nindent 2 }}
data:
  {{- include "signer.files" . | nindent 2 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "signer.metadata" . | nindent 2 }}
spec:
  # Two copies of a node must never run. A StatefulSet stops the old pod before it starts the new one.
  replicas: 1
  # With the default, OrderedReady, an upgrade could not replace a pod that fails to start.
  podManagementPolicy: Parallel
  # The Service does not exist, because nothing connects to a node.
  serviceName: {{ include "signer.name" . | quote }}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels:
      {{- include "signer.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "signer.labels" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        {{- $checksum := include "signer.files" . | sha256sum }}
        {{- $own := dict "checksum/files" $checksum "kubectl.kubernetes.io/default-container" "node" }}
        {{- merge $own .Values.podAnnotations | toYaml | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      {{- range $field := list "serviceAccountName" "priorityClassName" "nodeSelector" "tolerations" "affinity" }}
      {{- with get $.Values $field }}
      {{- dict $field . | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      initContainers:
        - name: prepare
          {{- include "signer.container" . | nindent 10 }}
          command:
            - sh
            - /etc/quorate-signer/prepare.sh
            {{- if not .Values.maintenance }}
            - {{ quote .Values.coordinatorUrl }}
            - {{ .Values.kind }}
            {{- end }}
          resources: {{ toJson .Values.resources }}
      containers:
        - name: node
          {{- include "signer.container" . | nindent 10 }}
          resources: {{ toJson .Values.resources }}
          {{- if .Values.maintenance }}
          command: [sh, -c, "trap 'exit 0' TERM; sleep infinity & wait"]
          {{- else }}
          command: [quorate, signer, run, --coordinator, {{ quote .Values.coordinatorUrl }}]
          # The node writes this file once it has the store's lock. There is no liveness probe, because the node
          # reconnects by itself, and an outage of the coordinator must not restart it.
          readinessProbe:
            exec:
              command: [test, -s, /var/lib/quorate/node/node.pid]
            periodSeconds: 5
            timeoutSeconds: 5
          {{- end }}
        {{- if and .Values.backups.enabled (not .Values.maintenance) }}
        - name: backup
          {{- include "signer.container" . | nindent 10 }}
          resources: {{ toJson .Values.backups.resources }}
          command:
            - sh
            - /etc/quorate-signer/keep-backup.sh
            - {{ int64 .Values.backups.intervalSeconds | quote }}
            - {{ .Values.backups.place | default "" | toJson }}
        {{- end }}
        {{- if and .Values.page.enabled (not .Values.maintenance) }}
        - name: page
          {{- include "signer.container" . | nindent 10 }}
          resources: {{ toJson .Values.page.resources }}
          # The output is dropped, because it contains the page's access code. Errors are still logged.
          command: [sh, -c, "exec quorate signer confirm-page --keep --port {{ .Values.page.port }} >/dev/null"]
        {{- end }}
      volumes:
        - name: tmp
          emptyDir: {medium: Memory, sizeLimit: 64Mi}
        - name: secrets
          secret:
            secretName: {{ quote .Values.secretName }}
            defaultMode: 288 # 0440
        - name: files
          configMap: {name: {{ include "signer.name" . | quote }}}
        {{- with .Values.caBundle.configMap }}
        - name: ca
          configMap:
            name: {{ quote . }}
            items:
              - key: {{ quote $.Values.caBundle.key }}
                path: ca.crt
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    {{- $mode := .Values.storage.accessMode }}
    {{- include "signer.claim" (dict "name" "state" "accessMode" $mode "values" .Values.storage) | nindent 4 }}
    {{- if .Values.backups.enabled }}
    {{- include "signer.claim" (dict "name" "backups" "accessMode" $mode "values" .Values.backups) | nindent 4 }}
    {{- end }}
