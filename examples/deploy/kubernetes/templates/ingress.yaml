{{- if .Values.ingress.enabled }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "halod.labels" . | nindent 4 }}
  annotations: {{- toYaml .Values.ingress.annotations | nindent 4 }}
spec:
  ingressClassName: {{ .Values.ingress.className }}
  tls: [{hosts: [{{ .Values.ingress.host }}], secretName: {{ .Values.ingress.tlsSecret }}}]
  rules:
    - host: {{ .Values.ingress.host }}
      http:
        # Clients and apps need these paths. The others are for nodes and operators.
        paths:
          {{- range list "ws" "subscribe" "poll" "publish" "writer" "history" "presence" "state" "socket" "groups" "user" }}
          - path: /v1/{{ . }}
            pathType: Prefix
            backend: {service: {name: {{ $.Release.Name }}, port: {name: http}}}
          {{- end }}
          - path: /connection/websocket
            pathType: Exact
            backend: {service: {name: {{ .Release.Name }}, port: {name: http}}}
          # ingress-nginx refuses a dot in a path of the other types
          {{- range list "/v1/client.js" "/v1/client.mjs" "/livez" }}
          - path: {{ . }}
            pathType: ImplementationSpecific
            backend: {service: {name: {{ $.Release.Name }}, port: {name: http}}}
          {{- end }}
{{- end }}
