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
{{- range $key := list "settings" "env" "secrets" "volumes" "tlsSecret" "backupVolume" }}
{{- if get $values $key }}
{{- fail (printf "%s has no effect at the top of the values; put it below metadata, storage or gateway" $key) }}
{{- end }}
{{- end }}
{{- range $role := list "metadata" "storage" "gateway" }}
{{- $server := get $values $role }}
{{- $name := printf "%s-%s" $release.Name $role }}
{{- $disks := ternary (int (dig "disks" "count" 0 $server)) 0 (eq $role "storage") }}
{{- $image := printf "%s:%s" $values.image.repository ($server.tag | default $values.image.tag | default $chart.AppVersion) }}
{{- $owner := dict "where" $role "values" $server }}
{{- $_ := set $owner "reserved" (include "strongroom.reserved" $owner | fromJson) }}
{{- include "strongroom.check" $owner }}
{{- $settings := include "strongroom.settings" $owner | fromJson }}
{{- $spinning := int ($server.spinningDisks).count }}
{{- $spinningFolders := list }}
{{- range $disk := until $spinning }}
{{- $spinningFolders = append $spinningFolders (printf "/spinning/%d" $disk) }}
{{- end }}
{{- /* Not variables: `join` would write these two into its file, and they would outlive the value. */}}
{{- $flags := $settings.flags }}
{{- if $server.tlsSecret }}
{{- $flags = concat $flags (list "--s3-cert=/tls/tls.crt" "--s3-key=/tls/tls.key") }}
{{- end }}
{{- $taken := dict "POD" "the chart sets it" "NODE" "the chart sets it" }}
{{- range $key, $value := $server.settings }}
{{- if not (kindIs "invalid" $value) }}
{{- $_ := set $taken (include "strongroom.variable" $key) (printf "%s.settings.%s sets the same; remove one of the two" $role $key) }}
{{- end }}
{{- end }}
{{- range $key, $instead := $owner.reserved }}
{{- $_ := set $taken (include "strongroom.variable" $key) $instead }}
{{- end }}
{{- $_ := set $owner "taken" $taken }}
{{- $drain := ($server.settings).drain_seconds | default ($server.env).STRONGROOM_DRAIN_SECONDS }}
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
      # A gateway drains first, and then finishes its requests.
      terminationGracePeriodSeconds: {{ add 80 (max 10 (int64 $drain)) }}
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
            {{- if $disks }}
            - --disks
            - {{ range $disk := until $disks }}{{ if $disk }},{{ end }}/disks/{{ $disk }}{{ end }}
            {{- end }}
            {{- with $spinningFolders }}
            - --spinning-disks={{ join "," . }}
            {{- end }}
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
            {{- with $spinningFolders }}
            - name: STRONGROOM_SPINNING_DISK_FOLDERS
              value: {{ join "," . }}
            {{- end }}
            {{- if $server.backupVolume }}
            - name: STRONGROOM_BACKUPS
              value: /backups/$(POD)
            {{- end }}
            {{- range $variable, $text := $settings.variables }}
            - name: {{ $variable }}
              value: {{ include "strongroom.literal" (list $role $text) }}
            {{- end }}
            {{- with include "strongroom.env" $owner }}{{ trim . | nindent 12 }}{{ end }}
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
            {{- range $disk, $folder := $spinningFolders }}
            - { name: spinning-{{ $disk }}, mountPath: {{ $folder }} }
            {{- end }}
            {{- if $server.backupVolume }}
            - { name: backups, mountPath: /backups }
            {{- end }}
            {{- if $server.tlsSecret }}
            - { name: tls, mountPath: /tls, readOnly: true }
            {{- end }}
            {{- if $settings.lines }}
            - { name: config, mountPath: /config }
            {{- end }}
            {{- with include "strongroom.mounts" $owner }}{{ trim . | nindent 12 }}{{ end }}
      containers:
        - name: {{ $role }}
          image: {{ $image }}
          imagePullPolicy: {{ $values.image.pullPolicy }}
          {{- if $settings.lines }}
          # The settings that no flag can carry go before the file of `join`, which ends with a table.
          command:
            - sh
            - -c
            - printf '%s\n' "$1" | cat - /var/lib/strongroom/{{ $role }}.toml >/config/{{ $role }}.toml && shift && exec "$@"
            - sh
            - {{ include "strongroom.literal" (list $role (join "\n" $settings.lines)) }}
            - strongroom
            - {{ $role }}
            - --config
            - /config/{{ $role }}.toml
          {{- else }}
          command: [strongroom, {{ $role }}, --config, /var/lib/strongroom/{{ $role }}.toml]
          {{- end }}
          {{- with $flags }}
          args:
            {{- range $flag := . }}
            - {{ include "strongroom.literal" (list $role $flag) }}
            {{- end }}
          {{- end }}
          env: *env
          securityContext: *confined
          resources: *resources
          volumeMounts: *mounts
          ports:
            {{- range $port, $number := $server.ports }}
            - { name: {{ $port }}, containerPort: {{ $number }}{{ if $values.hostNetwork }}, hostPort: {{ $number }}{{ end }} }
            {{- end }}
          # A server that waits for the others serves no health address yet, nor one that loads its rows: 1 TB takes hours.
          startupProbe:
            httpGet: { path: /healthz, port: health }
            periodSeconds: 5
            failureThreshold: {{ if and (eq $role "metadata") (regexMatch "T|[0-9]{4}G" (toString ($server.volume).size)) }}51840{{ else }}720{{ end }}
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
        {{- with $server.backupVolume }}
        {{- include "strongroom.volume" (list "metadata.backupVolume" "backups" .) | indent 8 }}
        {{- end }}
        {{- with $server.tlsSecret }}
        - name: tls
          secret:
            secretName: {{ include "strongroom.text" (list "gateway.tlsSecret" .) | toJson }}
            # With the keys named, the pod's events say so if the Secret lacks one.
            items: [{ key: tls.crt, path: tls.crt }, { key: tls.key, path: tls.key }]
        {{- end }}
        {{- if $settings.lines }}
        - name: config
          emptyDir: { medium: Memory }
        {{- end }}
        {{- with include "strongroom.volumes" $owner }}{{ trim . | nindent 8 }}{{ end }}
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
    {{- range $disk := until $spinning }}
    - metadata: { name: spinning-{{ $disk }} }
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: {{ required "storage.spinningDisks needs storageClass" $server.spinningDisks.storageClass }}
        resources: { requests: { storage: {{ required "storage.spinningDisks needs size" $server.spinningDisks.size }} } }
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
