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
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        checksum/config: {{ include (print .Template.BasePath "/configmap.yaml") . | sha256sum | quote }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- include "skein.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      affinity: {{ include "skein.serverAffinity" . }}
      {{- if and .Values.raft.enabled .Values.zoneSpread }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ .Values.zoneSpread }}
          labelSelector:
            matchLabels: {{- include "skein.labels" . | nindent 14 }}
      {{- end }}
      containers:
        - name: skein
          {{- include "skein.container" . | nindent 10 }}
          # These settings are in the same object as the resources, so that no failed upgrade can change one without the other.
          command: [skein, /etc/skein/skein.conf, --workers, {{ include "skein.workers" . | quote }}, --maxmemory, {{ include "skein.maxmemory" . | quote }}]
          env:
            - {name: SKEIN_AUTH_FILE, value: /run/secrets/password}
            # Not the setting `shards`, with which a server whose data set or group has another number would refuse to start.
            - {name: SKEIN_DEFAULT_SHARDS, value: {{ include "skein.defaultShards" . | quote }} }
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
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
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: config, mountPath: /etc/skein, readOnly: true}
            - {name: secrets, mountPath: /run/secrets, readOnly: true}
            - {name: tmp, mountPath: /tmp}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: config
          configMap:
            name: {{ include "skein.name" . }}
        - name: secrets
          {{- include "skein.secrets" . | nindent 10 }}
        - name: tmp
          emptyDir: {}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec: {{- include "skein.claim" .Values.storage | nindent 8 }}
