{{- /* The three roles differ in their ports, their disks and the options of `strongroom join`. */}}
{{- $release := .Release }}
{{- $chart := .Chart }}
{{- $values := .Values }}
{{- /* `helm upgrade --reuse-values` of an earlier release has no such value. */}}
{{- $shareNodes := $values.shareNodes | default false }}
{{- if not (kindIs "bool" $shareNodes) }}
{{- fail "shareNodes is true or false, without quotes" }}
{{- end }}
{{- if and $shareNodes $values.hostNetwork }}
{{- fail "shareNodes needs hostNetwork=false, since the servers of a role have the same ports" }}
{{- end }}
{{- range $role := list "metadata" "storage" "gateway" }}
{{- $server := get $values $role }}
{{- $name := printf "%s-%s" $release.Name $role }}
{{- $disks := ternary (int (dig "disks" "count" 0 $server)) 0 (eq $role "storage") }}
{{- $image := printf "%s:%s" $values.image.repository ($server.tag | default $values.image.tag | default $chart.AppVersion) }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: &labels
    app.kubernetes.io/name: strongroom
    app.kubernetes.io/instance: {{ $release.Name }}
    app.kubernetes.io/component: {{ $role }}
spec:
  serviceName: {{ $release.Name }}
  replicas: {{ $server.replicas }}
  selector:
    matchLabels: *labels
  # New servers start together, since each waits for its token. An upgrade still restarts one after the other, once the
  # last one is ready.
  podManagementPolicy: Parallel
  template:
    metadata:
      labels: *labels
    spec:
      {{- if $values.hostNetwork }}
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      {{- end }}
      enableServiceLinks: false
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 90
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        # No `fsGroup`: it would open the server's keys to a group, and a server refuses such keys.
        seccompProfile:
          {{- if $values.seccompProfile }}
          type: Localhost
          localhostProfile: {{ $values.seccompProfile }}
          {{- else }}
          type: RuntimeDefault
          {{- end }}
      # The cluster takes each server for a machine that fails by itself.
      affinity:
        podAntiAffinity:
          {{- if $shareNodes }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: *labels
          {{- else }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: *labels
          {{- end }}
      {{- with $server.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $server.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      initContainers:
        - name: join
          image: {{ $image }}
          imagePullPolicy: {{ $values.image.pullPolicy }}
          command:
            - join-once
            - {{ $role }}
            - /tokens/$(POD)
            {{- if eq $role "storage" }}
            - --disks
            - {{ range $disk := until $disks }}{{ if $disk }},{{ end }}/disks/{{ $disk }}{{ end }}
            {{- else if eq $role "gateway" }}
            - --name
            - {{ prepend $server.names (printf "%s-s3.%s.svc" $release.Name $release.Namespace) | join "," }}
            {{- end }}
          env: &env
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NODE
              valueFrom: { fieldRef: { fieldPath: status.hostIP } }
            {{- if not $values.hostNetwork }}
            - name: STRONGROOM_ADVERTISE
              value: $(POD).{{ $release.Name }}.{{ $release.Namespace }}.svc:{{ $server.ports.listen | default $server.ports.admin }}
            {{- end }}
            {{- range $port, $number := $server.ports }}
            - name: STRONGROOM_{{ $port | upper | replace "-" "_" }}
              value: {{ ternary "$(NODE)" "0.0.0.0" $values.hostNetwork }}:{{ $number }}
            {{- end }}
          securityContext: &confined
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources: &resources {{- toYaml $server.resources | nindent 12 }}
          volumeMounts: &mounts
            - { name: data, mountPath: /var/lib/strongroom }
            - { name: tokens, mountPath: /tokens, readOnly: true }
            {{- range $disk := until $disks }}
            - { name: disk-{{ $disk }}, mountPath: /disks/{{ $disk }} }
            {{- end }}
      containers:
        - name: {{ $role }}
          image: {{ $image }}
          imagePullPolicy: {{ $values.image.pullPolicy }}
          command: [strongroom, {{ $role }}, --config, /var/lib/strongroom/{{ $role }}.toml]
          env: *env
          securityContext: *confined
          resources: *resources
          volumeMounts: *mounts
          ports:
            {{- range $port, $number := $server.ports }}
            - { name: {{ $port }}, containerPort: {{ $number }}{{ if $values.hostNetwork }}, hostPort: {{ $number }}{{ end }} }
            {{- end }}
          # A server that waits for the others serves no health address yet.
          startupProbe:
            httpGet: { path: /healthz, port: health }
            periodSeconds: 5
            failureThreshold: 720
          livenessProbe:
            httpGet: { path: /healthz, port: health }
            timeoutSeconds: 10
            failureThreshold: 12
          readinessProbe:
            httpGet: { path: /readyz, port: health }
            periodSeconds: 5
      volumes:
        - name: tokens
          secret: { secretName: {{ $values.tokens }}, optional: true }
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: {{ $server.volume.storageClass }}
        resources: { requests: { storage: {{ $server.volume.size }} } }
    {{- range $disk := until $disks }}
    - metadata: { name: disk-{{ $disk }} }
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: {{ $server.disks.storageClass }}
        resources: { requests: { storage: {{ $server.disks.size }} } }
    {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: &labels
    app.kubernetes.io/name: strongroom
    app.kubernetes.io/instance: {{ $release.Name }}
    app.kubernetes.io/component: {{ $role }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: *labels
{{- end }}
