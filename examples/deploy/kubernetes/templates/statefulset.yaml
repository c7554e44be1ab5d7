apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "halod.labels" . | nindent 4 }}
spec:
  serviceName: {{ .Release.Name }}-nodes
  {{- if not .Values.autoscaling.enabled }}
  replicas: {{ .Values.replicas }}
  {{- else if include "halod.seesCluster" . }}
  {{- /* An upgrade must keep the number that the autoscaler has chosen. Where it cannot be read, the field is left out. */}}
  {{- $now := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
  replicas: {{ if $now }}{{ $now.spec.replicas }}{{ else }}{{ max .Values.replicas .Values.autoscaling.min }}{{ end }}
  {{- end }}
  # All pods start together, because after an outage they wait for each other.
  podManagementPolicy: Parallel
  # Updates replace one pod after another. A node is ready once it has copies of all its slots.
  updateStrategy: {type: RollingUpdate}
  minReadySeconds: 5
  selector:
    matchLabels: {{- include "halod.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "halod.labels" . | nindent 8 }}
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      # Covers the drain, the 5 s before it, and the last answers.
      terminationGracePeriodSeconds: {{ add .Values.drainTimeoutSeconds 20 }}
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "halod.selector" . | nindent 14 }}
      containers:
        - name: halod
          image: {{ include "halod.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - start
            - --host=0.0.0.0
            - --port=7400
            - --seed={{ .Release.Name }}-nodes
            - --data=/data
            - --relay
            - --trust-proxy=private
            - --drain-timeout={{ .Values.drainTimeoutSeconds }}s
            {{- range $name, $value := .Values.options }}
            {{- range $each := kindIs "slice" $value | ternary $value (list $value) }}
            {{- /* toJson, because a million would become 1e+06 */}}
            - --{{ $name }}{{ if not (eq (toString $each) "true") }}={{ kindIs "string" $each | ternary $each (toJson $each) }}{{ end }}
            {{- end }}
            {{- end }}
            {{- with .Values.extraArgs }}{{ toYaml . | nindent 12 }}{{ end }}
          env:
            # Copies of a message go to different machines.
            - {name: HALOD_ZONE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
          envFrom: [{secretRef: {name: {{ include "halod.secret" . }}}}]
          ports: [{name: http, containerPort: 7400}]
          # A node answers only after it has read its history from disk.
          startupProbe: {httpGet: {path: /livez, port: http}, periodSeconds: 1, timeoutSeconds: 5, failureThreshold: 300}
          # A busy node answers late. Without it, the others would be even busier.
          readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 2}
          livenessProbe: {httpGet: {path: /livez, port: http}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
          # The node keeps serving until the Service no longer routes to it.
          lifecycle: {preStop: {sleep: {seconds: 5}}}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
          volumeMounts: [{name: data, mountPath: /data}]
      {{- if not .Values.persistence.enabled }}
      volumes: [{name: data, emptyDir: {}}]
      {{- else }}
  persistentVolumeClaimRetentionPolicy: {whenScaled: Delete, whenDeleted: Retain}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources: {requests: {storage: {{ .Values.persistence.size }}}}
      {{- end }}
---
# When machines are drained, only one node at a time may be evicted, because a message may be on only two.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "halod.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "halod.selector" . | nindent 6 }}
