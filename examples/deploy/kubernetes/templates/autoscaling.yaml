{{- if .Values.autoscaling.enabled }}
{{- if eq .Values.autoscaling.by "keda" }}
# KEDA asks any node how many nodes are needed. The cluster already smooths this number, so KEDA need not.
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "halod.labels" . | nindent 4 }}
spec:
  scaleTargetRef: {kind: StatefulSet, name: {{ .Release.Name }}}
  minReplicaCount: {{ .Values.autoscaling.min }}
  maxReplicaCount: {{ .Values.autoscaling.max }}
  pollingInterval: 10
  advanced:
    horizontalPodAutoscalerConfig:
      behavior:
        scaleUp: {stabilizationWindowSeconds: 0}
        # One node at a time: each hands over its data before the next one leaves.
        scaleDown: {stabilizationWindowSeconds: 0, policies: [{type: Pods, value: 1, periodSeconds: 60}]}
  triggers:
    - type: metrics-api
      metadata:
        url: http://{{ .Release.Name }}.{{ .Release.Namespace }}.svc:{{ .Values.service.port }}/v1/cluster
        valueLocation: wanted.nodes
        targetValue: '1'
        authMode: bearer
      authenticationRef: {name: {{ .Release.Name }}}
---
apiVersion: keda.sh/v1alpha1
kind: TriggerAuthentication
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "halod.labels" . | nindent 4 }}
spec:
  secretTargetRef: [{parameter: token, name: {{ .Release.Name }}-metrics, key: key}]
{{- else }}
{{- $name := printf "%s-scaler" .Release.Name }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {app: {{ $name }}}
spec:
  selector: {matchLabels: {app: {{ $name }}}}
  template:
    metadata:
      labels: {app: {{ $name }}}
      annotations: {checksum: {{ .Files.Get "files/scaler.mjs" | sha256sum }}}
    spec:
      enableServiceLinks: false
      serviceAccountName: {{ $name }}
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- include "halod.placement" . }}
      containers:
        - name: scaler
          image: {{ include "halod.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [node, /scaler/scaler.mjs]
          env:
            - {name: NODE_EXTRA_CA_CERTS, value: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt}
            - {name: CLUSTER, value: 'http://{{ .Release.Name }}:{{ .Values.service.port }}/v1/cluster'}
            - name: STATEFULSET
              value: https://kubernetes.default.svc/apis/apps/v1/namespaces/{{ .Release.Namespace }}/statefulsets/{{ .Release.Name }}
            - {name: TOKEN_FILE, value: /var/run/secrets/kubernetes.io/serviceaccount/token}
            - {name: MIN, value: {{ .Values.autoscaling.min | quote }}}
            - {name: MAX, value: {{ .Values.autoscaling.max | quote }}}
            - {name: API_KEY, valueFrom: {secretKeyRef: {name: {{ .Release.Name }}-metrics, key: key}}}
          resources: {requests: {cpu: 10m, memory: 48Mi}, limits: {memory: 128Mi}}
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
          volumeMounts: [{name: scaler, mountPath: /scaler}]
      volumes: [{name: scaler, configMap: {name: {{ $name }}}}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: {{ $name }}}
data:
  scaler.mjs: {{- .Files.Get "files/scaler.mjs" | toYaml | indent 1 }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: {{ $name }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: {{ $name }}}
rules:
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ .Release.Name }}], verbs: [get]}
  - {apiGroups: [apps], resources: [statefulsets/scale], resourceNames: [{{ .Release.Name }}], verbs: [patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: {{ $name }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects: [{kind: ServiceAccount, name: {{ $name }}}]
{{- end }}
{{- end }}
