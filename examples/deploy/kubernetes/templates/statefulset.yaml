{{- include "halod.guards" . }}
{{- $findsZone := include "halod.findsZone" . }}
{{- $prepares := or $findsZone (include "halod.needsMetricsKey" .) -}}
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
  {{- $now := dig "spec" "replicas" 0 (lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name) }}
  replicas: {{ $now | default (max .Values.replicas .Values.autoscaling.min) }}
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
      annotations: {kubectl.kubernetes.io/default-container: halod}
    spec:
      enableServiceLinks: false
      {{- if $prepares }}
      serviceAccountName: {{ .Release.Name }}-prepare
      {{- end }}
      automountServiceAccountToken: false
      # Covers the drain, the 5 s before it, and the last answers.
      terminationGracePeriodSeconds: {{ add .Values.drainTimeoutSeconds 20 }}
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- include "halod.placement" . }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "halod.selector" . | nindent 14 }}
      # This is not a second constraint, because Kubernetes would ignore both on machines that have no zone.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "halod.selector" . | nindent 20 }}
      {{- if $prepares }}
      initContainers:
        - name: prepare
          image: {{ include "halod.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [node, /prepare/prepare.mjs]
          env:
            - {name: NODE_EXTRA_CA_CERTS, value: /prepare/ca.crt}
            - {name: TOKEN_FILE, value: /prepare/token}
            {{- if $findsZone }}
            - name: ENDPOINTS
              value: https://kubernetes.default.svc/apis/discovery.k8s.io/v1/namespaces/{{ .Release.Namespace }}/endpointslices?labelSelector=kubernetes.io/service-name={{ .Release.Name }}-nodes
            - {name: MACHINE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: REPLICAS, value: '{{ min 3 .Values.replicas }}'}
            - {name: CONFIG_FILE, value: /config/zone.json}
            {{- end }}
            {{- if include "halod.needsMetricsKey" . }}
            - name: METRICS_SECRET
              value: https://kubernetes.default.svc/api/v1/namespaces/{{ .Release.Namespace }}/secrets/{{ .Release.Name }}-metrics
            - {name: API_KEY_FILE, value: /secrets/HALOD_API_KEY}
            {{- end }}
          resources: {{- include "halod.resources" . | nindent 12 }}
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
          volumeMounts:
            - {name: prepare, mountPath: /prepare}
            - {name: secrets, mountPath: /secrets}
            - {name: config, mountPath: /config}
      {{- end }}
      containers:
        - name: halod
          image: {{ include "halod.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          {{- if .Values.maintenance }}
          command: [node, -e, "process.on('SIGTERM', () => process.exit()); setInterval(() => {}, 60_000)", --]
          {{- end }}
          args:
            - start
            - '--host=::'
            - --port=7400
            - --seed={{ .Release.Name }}-nodes
            - --data=/data
            - --relay
            - --trust-proxy=private
            - --drain-timeout={{ .Values.drainTimeoutSeconds }}s
            {{- include "halod.secretFiles" . | trim | nindent 12 }}
            {{- with (include "halod.given" . | fromJson).args }}{{ toYaml . | nindent 12 }}{{ end }}
          env:
            {{- if $findsZone }}
            - {name: HALOD_CONFIG, value: /config/zone.json}
            {{- else }}
            - {name: HALOD_ZONE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            {{- end }}
          # For commands such as `halod status`, and for other options that the Secret holds.
          envFrom: [{secretRef: {name: {{ include "halod.secret" . }}}}]
          ports:
            - {name: http, containerPort: 7400}
            {{- with include "halod.adminPort" . }}
            - {name: admin, containerPort: {{ . }}}
            {{- end }}
          {{- if not .Values.maintenance }}
          # A node answers only after it has read its history from disk.
          startupProbe: {httpGet: {path: /livez, port: http}, periodSeconds: 1, timeoutSeconds: 5, failureThreshold: 300}
          livenessProbe: {httpGet: {path: /livez, port: http}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
          # The node keeps serving until the Service no longer routes to it.
          lifecycle: {preStop: {sleep: {seconds: 5}}}
          {{- end }}
          # A busy node answers late. Without it, the others would be even busier.
          readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 2}
          resources: {{- include "halod.resources" . | nindent 12 }}
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secrets, mountPath: /secrets}
            - {name: config, mountPath: /config, readOnly: true}
            {{- if .Values.maintenance }}
            - {name: tmp, mountPath: /tmp}
            {{- end }}
      volumes:
        - {name: secrets, secret: {secretName: {{ include "halod.secret" . }}}}
        - {name: config, emptyDir: {}}
        {{- if .Values.maintenance }}
        - {name: tmp, emptyDir: {}}
        {{- end }}
        {{- if $prepares }}
        - name: prepare
          projected:
            sources:
              - configMap: {name: {{ .Release.Name }}-prepare}
              - configMap: {name: kube-root-ca.crt}
              - serviceAccountToken: {path: token}
        {{- end }}
      {{- if not .Values.persistence.enabled }}
        - {name: data, emptyDir: {}}
      {{- else }}
  # Scaling to 0 is how a cluster is stopped, so it must keep the volumes.
  persistentVolumeClaimRetentionPolicy: {whenScaled: Retain, whenDeleted: Retain}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources: {requests: {storage: {{ include "halod.volumeInstalled" . | default (include "halod.volumeWanted" .) }}}}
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
