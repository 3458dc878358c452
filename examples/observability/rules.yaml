# Each runbook_url is a path in this repository. Put the address of your copy before it, as docs/operate/monitoring.md shows.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: noctaya
spec:
  groups:
    - name: noctaya-gateway
      rules:
        - alert: NoctayaQueueFull
          expr: sum by (namespace, llmservice) (rate(noctaya_gateway_rejections_total{reason="queue_full"}[5m])) > 0.1
          for: 10m
          labels: {severity: warning}
          annotations:
            runbook_url: docs/operate/monitoring.md#noctayaqueuefull
            summary: "{{ $labels.namespace }}/{{ $labels.llmservice }} refuses requests: its queue is full"
            description: noctaya explain says whether the maximum, the queue or the cluster keeps further replicas away.
        - alert: NoctayaActivationTimeouts
          # A counter appears with its first timeouts, which are those of one cold start and come at once: increase() does not see them.
          expr: |
            sum by (namespace, llmservice) (increase(noctaya_gateway_rejections_total{reason="activation_timeout"}[15m])) > 3
            or sum by (namespace, llmservice) (
              max_over_time(noctaya_gateway_rejections_total{reason="activation_timeout"}[15m])
              unless present_over_time(noctaya_gateway_rejections_total{reason="activation_timeout"}[1h] offset 15m)
            ) > 3
          for: 5m
          labels: {severity: critical}
          annotations:
            runbook_url: docs/operate/monitoring.md#noctayaactivationtimeouts
            summary: "Cold requests of {{ $labels.namespace }}/{{ $labels.llmservice }} time out"
            description: The model does not become ready within spec.scaling.activationTimeout; noctaya explain shows the slow phase.
        - alert: NoctayaActivationSlow
          expr: histogram_quantile(0.95, sum by (namespace, llmservice, le) (rate(noctaya_gateway_activation_wait_seconds_bucket[15m]))) > 180
          for: 10m
          labels: {severity: warning}
          annotations:
            runbook_url: docs/operate/monitoring.md#noctayaactivationslow
            summary: "Cold requests of {{ $labels.namespace }}/{{ $labels.llmservice }} wait over three minutes"
            description: Prewarm the weights (spec.cache.prewarm), keep the image on the nodes, or set spec.scaling.min to 1.
        - alert: NoctayaScalerNotConnected
          # KEDA hangs up while a service is paused: asleep, or its weights are being downloaded.
          # Streams of an LLMGateway are those of all its services.
          expr: |
            sum by (namespace, llmservice) (noctaya_gateway_scaler_streams{llmgateway=""}) < 1
              unless on (namespace, llmservice) noctaya_operator_autoscaling_paused
            or
            sum by (namespace, llmgateway) (noctaya_gateway_scaler_streams{llmgateway!=""}) < 1
              and on (namespace, llmgateway) (
                noctaya_gateway_demand{llmgateway!="", llmservice!=""}
                unless on (namespace, llmservice) noctaya_operator_autoscaling_paused
              )
          for: 5m
          labels: {severity: warning}
          annotations:
            runbook_url: docs/operate/monitoring.md#noctayascalernotconnected
            summary: "KEDA is not connected to {{ $labels.namespace }}/{{ or $labels.llmservice $labels.llmgateway }}"
            description: Cold requests wait for KEDA's next poll; look at KEDA's operator, NetworkPolicies on port 9090, mTLS.
        - alert: NoctayaDemandUnheard
          expr: |
            max by (namespace, llmservice) (noctaya_gateway_demand{llmgateway=""}) > 0
              and on (namespace, llmservice) sum by (namespace, llmservice) (noctaya_gateway_scaler_streams{llmgateway=""}) < 1
              unless on (namespace, llmservice) noctaya_operator_autoscaling_paused
            or
            max by (namespace, llmservice, llmgateway) (noctaya_gateway_demand{llmgateway!=""}) > 0
              and on (namespace, llmgateway) sum by (namespace, llmgateway) (noctaya_gateway_scaler_streams{llmgateway!=""}) < 1
              unless on (namespace, llmservice) noctaya_operator_autoscaling_paused
          for: 30s
          labels: {severity: critical}
          annotations:
            runbook_url: docs/operate/monitoring.md#noctayademandunheard
            summary: "{{ $labels.namespace }}/{{ $labels.llmservice }} has demand but KEDA is not connected"
            description: Held requests time out unless KEDA's poll finds them; noctaya doctor names the cause.
        - alert: NoctayaDemandUndelivered
          expr: max by (namespace, llmservice, llmgateway) (noctaya_gateway_undelivered_demand_seconds) > 10
          for: 30s
          labels: {severity: critical}
          annotations:
            runbook_url: docs/operate/monitoring.md#noctayademandundelivered
            summary: "A gateway of {{ $labels.namespace }}/{{ $labels.llmservice }} can't report its demand"
            description: >-
              Look at Deployment {{ if $labels.llmgateway }}{{ $labels.llmgateway }}-llmgateway{{ else }}{{ $labels.llmservice }}{{ end }}-scaler
              and at NetworkPolicies on port 9091.
        - alert: NoctayaCertificateExpires
          expr: min by (namespace, llmservice, llmgateway) (noctaya_gateway_scaler_certificate_expiry_timestamp_seconds) - time() < 14 * 86400
          for: 5m
          labels: {severity: warning}
          annotations:
            runbook_url: docs/operate/monitoring.md#noctayacertificateexpires
            summary: "The scaler certificate of {{ $labels.namespace }}/{{ or $labels.llmservice $labels.llmgateway }} ends in {{ $value | humanizeDuration }}"
            description: Renew the Secret that externalScaler.tls.serverSecretName names; no restart is needed.
        - alert: NoctayaGatewayDocuments
          expr: max by (namespace, llmgateway, pod) (noctaya_gateway_document_faults) > 0
          for: 5m
          labels: {severity: warning}
          annotations:
            runbook_url: docs/operate/monitoring.md#noctayagatewaydocuments
            summary: "{{ $labels.pod }} of {{ $labels.namespace }}/{{ $labels.llmgateway }} rejects the configuration of {{ $value }} services"
            description: Its log names them; they stay as they were. Check that gateway and operator have the same version.
        - alert: NoctayaStandbyFails
          # All gateways of a service repeat its supervisor's count. increase() extrapolates, so 1.5 means two.
          expr: max by (namespace, llmservice, kind) (increase(noctaya_gateway_standby_failures_total[1h])) > 1.5
          for: 1m
          labels: {severity: warning}
          annotations:
            runbook_url: docs/operate/monitoring.md#noctayastandbyfails
            summary: "The engine of {{ $labels.namespace }}/{{ $labels.llmservice }} repeatedly fails to {{ $labels.kind }}"
            description: Each failure costs a full start. The engine's log has the cause; check its share of device memory, and spec.resources.memory.
    # Other projects' controllers export the metrics without `noctaya_` too, so each rule picks ours.
    - name: noctaya-operator
      rules:
        - alert: NoctayaActivationSlowerThanUsual
          expr: |
            sum by (namespace, llmservice, phase) (increase(noctaya_activation_phase_seconds_sum{phase!~"total|device_wait"}[1h]))
              / sum by (namespace, llmservice, phase) (increase(noctaya_activation_phase_seconds_count{phase!~"total|device_wait"}[1h]))
            > 2 * (
              sum by (namespace, llmservice, phase) (increase(noctaya_activation_phase_seconds_sum{phase!~"total|device_wait"}[7d] offset 1h))
                / sum by (namespace, llmservice, phase) (increase(noctaya_activation_phase_seconds_count{phase!~"total|device_wait"}[7d] offset 1h))
            ) + 5
          for: 5m
          labels: {severity: warning}
          annotations:
            runbook_url: docs/operate/monitoring.md#noctayaactivationslowerthanusual
            summary: "Phase {{ $labels.phase }} of {{ $labels.namespace }}/{{ $labels.llmservice }} takes {{ $value | humanizeDuration }}, over twice its usual time"
            description: noctaya explain shows the last cold start; image_pull and weights point to the registry and the storage, load to the node.
        - alert: NoctayaPrewarmStalled
          expr: |
            (noctaya_operator_prewarm_bytes_done < noctaya_operator_prewarm_bytes_total)
            and (delta(noctaya_operator_prewarm_bytes_done[10m]) == 0)
            unless on (instance) leader_election_master_status == 0
          for: 5m
          labels: {severity: warning}
          annotations:
            runbook_url: docs/operate/monitoring.md#noctayaprewarmstalled
            summary: "The download for {{ $labels.namespace }}/{{ $labels.llmservice }} is stalled"
            description: The log of the container prewarm says what it waits for. It is in the Job {{ $labels.llmservice }}-prewarm, or with PerReplica in the replica's Pod.
        - alert: NoctayaServiceDegraded
          expr: sum(noctaya_operator_services{phase="Degraded"} unless on (instance) leader_election_master_status == 0) > 0
          for: 10m
          labels: {severity: warning}
          annotations:
            runbook_url: docs/operate/monitoring.md#noctayaservicedegraded
            summary: "{{ $value }} services are degraded"
            description: noctaya status -A lists them first.
        - alert: NoctayaUpdateFailed
          # A service that was rolled back answers, so its phase is not Degraded, and the rule above is silent.
          # The reason stays while a failed update is tried again, so the alert fires only once.
          expr: |
            max by (namespace, llmservice) (
              noctaya_operator_update_state{reason!=""}
              unless on (instance) leader_election_master_status == 0
            )
          for: 1m
          labels: {severity: warning}
          annotations:
            runbook_url: docs/operate/monitoring.md#noctayaupdatefailed
            summary: 'The update of {{ $labels.namespace }}/{{ $labels.llmservice }} has failed'
            description: noctaya explain names the cause, and says whether the last good revision answers. Correct the change, or undo it.
        - alert: NoctayaEngineReplaced
          # A series begins at 1, so increase() alone would miss the first replacement.
          expr: |
            sum by (namespace, llmservice, reason) (
              increase(noctaya_operator_engine_replacements_total[15m]) > 0
              or (noctaya_operator_engine_replacements_total unless noctaya_operator_engine_replacements_total offset 15m)
            )
          for: 1m
          labels: {severity: warning}
          annotations:
            runbook_url: docs/operate/monitoring.md#noctayaenginereplaced
            summary: 'An engine of {{ $labels.namespace }}/{{ $labels.llmservice }} stopped answering and was replaced'
            description: noctaya explain shows the cause and the end of the old engine's log.
        - alert: NoctayaOperatorNotReconciling
          expr: |
            (sum(workqueue_depth{name="llmservice"}) > 0 and sum(increase(controller_runtime_reconcile_total{controller="llmservice"}[5m])) == 0)
            or sum(leader_election_master_status and on (instance) noctaya_operator_services) < 1
            or absent(sum(workqueue_depth{name="llmservice"}))
          for: 5m
          labels: {severity: critical}
          annotations:
            runbook_url: docs/operate/monitoring.md#noctayaoperatornotreconciling
            summary: No operator reconciles
            description: Models keep serving, but changes and status updates wait for an operator. Run noctaya doctor.
        - alert: NoctayaReconcileErrors
          # Many failures, or few that don't end: one service is tried again after 1000 s at the latest.
          expr: |
            sum by (controller) (rate(controller_runtime_reconcile_errors_total{controller=~"llmservice|llmgateway|inferenceruntime"}[10m])) > 0.1
            or (
              sum by (controller) (increase(controller_runtime_reconcile_errors_total{controller=~"llmservice|llmgateway|inferenceruntime"}[20m])) > 0
              and sum by (controller) (increase(controller_runtime_reconcile_errors_total{controller=~"llmservice|llmgateway|inferenceruntime"}[20m] offset 20m)) > 0
            )
          for: 15m
          labels: {severity: warning}
          annotations:
            runbook_url: docs/operate/monitoring.md#noctayareconcileerrors
            summary: The API server refuses or fails the operator's requests
            description: Check the operator's log for missing permissions.
