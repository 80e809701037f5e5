{{- $scheme := .Values.tls.secret | empty | ternary "HTTP" "HTTPS" -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "skein.name" . }}
  labels: {{- include "skein.labels" . | nindent 4 }}
spec:
  replicas: {{ ternary .Values.raft.members 1 .Values.raft.enabled }}
  serviceName: {{ include "skein.name" . }}-pods
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "skein.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "skein.labels" . | nindent 8 }}
      annotations:
        checksum/config: {{ include (print .Template.BasePath "/configmap.yaml") . | sha256sum | quote }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      {{- if .Values.raft.enabled }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "skein.labels" . | nindent 18 }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        {{- if ne (toString .Values.userId) "auto" }}
        {{- $id := hasKey .Values "userId" | ternary .Values.userId 1000 | int64 }}
        {{- if le $id 0 }}{{ fail "userId must be a number above 0, or auto" }}{{ end }}
        runAsUser: {{ $id }}
        runAsGroup: {{ $id }}
        fsGroup: {{ $id }}
        {{- end }}
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: skein
          image: "{{ required "Set image.repository: no image is published yet" .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          command: [skein, /etc/skein/skein.conf]
          env:
            - {name: SKEIN_AUTH_FILE, value: /run/secrets/password}
          ports:
            - {name: redis, containerPort: 6379}
            - {name: http, containerPort: 8079}
          # /healthz responds even while the data is loading, and never depends on other servers.
          startupProbe:
            httpGet: {path: /healthz, port: http, scheme: {{ $scheme }} }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /healthz, port: http, scheme: {{ $scheme }} }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 12
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: {{ $scheme }} }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          resources: {{ toJson .Values.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: config, mountPath: /etc/skein, readOnly: true}
            - {name: secrets, mountPath: /run/secrets, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: config
          configMap:
            name: {{ include "skein.name" . }}
        - name: secrets
          projected:
            defaultMode: 288 # 0440
            sources:
              - secret:
                  name: {{ required "Set passwordSecret to the name of a Secret with the key password" .Values.passwordSecret | quote }}
                  items: [{key: password, path: password}]
              {{- with .Values.tls.secret }}
              - secret:
                  name: {{ quote . }}
                  items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}, {key: ca.crt, path: ca.crt}]
              {{- end }}
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
