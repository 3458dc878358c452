# promtool's format. Each alert is seen to fire on the fault it is for, and to stay silent just short of it.
rule_files: [rules.yaml]
evaluation_interval: 1m
tests:
  - name: a full queue
    interval: 1m
    input_series:
      - series: 'noctaya_gateway_rejections_total{reason="queue_full",namespace="models",llmservice="chat"}'
        values: 0+30x40
      - series: 'noctaya_gateway_rejections_total{reason="queue_full",namespace="models",llmservice="calm"}'
        values: 0+3x40
    alert_rule_test:
      - alertname: NoctayaQueueFull
        eval_time: 9m
        exp_alerts: []
      - alertname: NoctayaQueueFull
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: models, llmservice: chat}
            exp_annotations:
              runbook_url: docs/operate/monitoring.md#noctayaqueuefull
              summary: "models/chat refuses requests: its queue is full"
              description: noctaya explain says whether the maximum, the queue or the cluster keeps further replicas away.

  - name: activation timeouts
    interval: 1m
    input_series:
      - series: 'noctaya_gateway_rejections_total{reason="activation_timeout",namespace="models",llmservice="chat"}'
        values: 0x9 0+1x30
      - series: 'noctaya_gateway_rejections_total{reason="activation_timeout",namespace="models",llmservice="calm"}'
        values: 0x9 0 1 2x30
    alert_rule_test:
      - alertname: NoctayaActivationTimeouts
        eval_time: 12m
        exp_alerts: []
      - alertname: NoctayaActivationTimeouts
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: models, llmservice: chat}
            exp_annotations:
              runbook_url: docs/operate/monitoring.md#noctayaactivationtimeouts
              summary: Cold requests of models/chat time out
              description: The model does not become ready within spec.scaling.activationTimeout; noctaya explain shows the slow phase.

  - name: timeouts of the first cold start, all at once
    interval: 1m
    input_series:
      - series: 'noctaya_gateway_rejections_total{reason="activation_timeout",namespace="models",llmservice="chat"}'
        values: _x9 5x40
      - series: 'noctaya_gateway_rejections_total{reason="activation_timeout",namespace="models",llmservice="calm"}'
        values: _x9 3x40
    alert_rule_test:
      - alertname: NoctayaActivationTimeouts
        eval_time: 12m
        exp_alerts: []
      - alertname: NoctayaActivationTimeouts
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: models, llmservice: chat}
            exp_annotations:
              runbook_url: docs/operate/monitoring.md#noctayaactivationtimeouts
              summary: Cold requests of models/chat time out
              description: The model does not become ready within spec.scaling.activationTimeout; noctaya explain shows the slow phase.
      - alertname: NoctayaActivationTimeouts
        eval_time: 30m
        exp_alerts: []

  - name: old timeouts and a time without scrapes
    interval: 1m
    input_series:
      - series: 'noctaya_gateway_rejections_total{reason="activation_timeout",namespace="models",llmservice="chat"}'
        values: 50x20 _x30 50x60
    alert_rule_test:
      - {alertname: NoctayaActivationTimeouts, eval_time: 60m, exp_alerts: []}
      - {alertname: NoctayaActivationTimeouts, eval_time: 70m, exp_alerts: []}

  - name: slow activations
    interval: 1m
    input_series:
      - {series: 'noctaya_gateway_activation_wait_seconds_bucket{le="180.0",namespace="models",llmservice="chat"}', values: 0x60}
      - {series: 'noctaya_gateway_activation_wait_seconds_bucket{le="300.0",namespace="models",llmservice="chat"}', values: 0+1x60}
      - {series: 'noctaya_gateway_activation_wait_seconds_bucket{le="+Inf",namespace="models",llmservice="chat"}', values: 0+1x60}
      - {series: 'noctaya_gateway_activation_wait_seconds_bucket{le="120.0",namespace="models",llmservice="calm"}', values: 0x60}
      - {series: 'noctaya_gateway_activation_wait_seconds_bucket{le="180.0",namespace="models",llmservice="calm"}', values: 0+1x60}
      - {series: 'noctaya_gateway_activation_wait_seconds_bucket{le="300.0",namespace="models",llmservice="calm"}', values: 0+1x60}
      - {series: 'noctaya_gateway_activation_wait_seconds_bucket{le="+Inf",namespace="models",llmservice="calm"}', values: 0+1x60}
    alert_rule_test:
      - alertname: NoctayaActivationSlow
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: models, llmservice: chat}
            exp_annotations:
              runbook_url: docs/operate/monitoring.md#noctayaactivationslow
              summary: Cold requests of models/chat wait over three minutes
              description: Prewarm the weights (spec.cache.prewarm), keep the image on the nodes, or set spec.scaling.min to 1.

  - name: nobody listens
    interval: 30s
    input_series:
      # Two gateways report 0 streams each, their aggregate scaler lost its one at minute 5.
      - {series: 'noctaya_gateway_scaler_streams{namespace="models",llmservice="chat",pod="chat-gateway-1"}', values: 0x60}
      - {series: 'noctaya_gateway_scaler_streams{namespace="models",llmservice="chat",pod="chat-scaler"}', values: 1x9 0x50}
      - {series: 'noctaya_gateway_scaler_streams{namespace="models",llmservice="calm",pod="calm-gateway"}', values: 1x60}
      # A third is paused until its weights are there, and a request waits for them.
      - {series: 'noctaya_gateway_scaler_streams{namespace="models",llmservice="new",pod="new-gateway"}', values: 0x60}
      - {series: 'noctaya_gateway_demand{namespace="models",llmservice="new",pod="new-gateway"}', values: 1x60}
      - {series: 'noctaya_operator_autoscaling_paused{namespace="models",llmservice="new"}', values: 1x60}
      - {series: 'noctaya_gateway_demand{namespace="models",llmservice="chat",pod="chat-gateway-1"}', values: 0x19 2x40}
      - {series: 'noctaya_gateway_demand{namespace="models",llmservice="calm",pod="calm-gateway"}', values: 2x60}
    alert_rule_test:
      - alertname: NoctayaScalerNotConnected
        eval_time: 9m
        exp_alerts: []
      - alertname: NoctayaScalerNotConnected
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: models, llmservice: chat}
            exp_annotations:
              runbook_url: docs/operate/monitoring.md#noctayascalernotconnected
              summary: KEDA is not connected to models/chat
              description: Cold requests wait for KEDA's next poll; look at KEDA's operator, NetworkPolicies on port 9090, mTLS.
      - alertname: NoctayaDemandUnheard
        eval_time: 9m
        exp_alerts: []
      - alertname: NoctayaDemandUnheard
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: models, llmservice: chat}
            exp_annotations:
              runbook_url: docs/operate/monitoring.md#noctayademandunheard
              summary: models/chat has demand but KEDA is not connected
              description: Held requests time out unless KEDA's poll finds them; noctaya doctor names the cause.

  - name: a gateway that can't report its demand
    interval: 30s
    input_series:
      - {series: 'noctaya_gateway_undelivered_demand_seconds{namespace="models",llmservice="chat",pod="a"}', values: 0x5 30+30x10}
      - {series: 'noctaya_gateway_undelivered_demand_seconds{namespace="models",llmservice="chat",pod="b"}', values: 0x20}
    alert_rule_test:
      - alertname: NoctayaDemandUndelivered
        eval_time: 2m
        exp_alerts: []
      - alertname: NoctayaDemandUndelivered
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: models, llmservice: chat}
            exp_annotations:
              runbook_url: docs/operate/monitoring.md#noctayademandundelivered
              summary: A gateway of models/chat can't report its demand
              description: Look at Deployment chat-scaler and at NetworkPolicies on port 9091.

  - name: services behind a shared gateway
    interval: 30s
    input_series:
      # The scaler of `all` loses its streams at minute 5, when `chat` gets demand. Those of `well` stay; `empty` has no
      # service, and the only one of `quiet` is paused.
      - {series: 'noctaya_gateway_scaler_streams{namespace="models",llmgateway="all",pod="all-llmgateway-1"}', values: 0x60}
      - {series: 'noctaya_gateway_scaler_streams{namespace="models",llmgateway="all",pod="all-llmgateway-scaler"}', values: 2x9 0x50}
      - {series: 'noctaya_gateway_scaler_streams{namespace="models",llmgateway="well",pod="well-llmgateway-1"}', values: 0x60}
      - {series: 'noctaya_gateway_scaler_streams{namespace="models",llmgateway="well",pod="well-llmgateway-scaler"}', values: 1x60}
      - {series: 'noctaya_gateway_scaler_streams{namespace="models",llmgateway="empty",pod="empty-llmgateway-scaler"}', values: 0x60}
      - {series: 'noctaya_gateway_scaler_streams{namespace="models",llmgateway="quiet",pod="quiet-llmgateway-scaler"}', values: 0x60}
      - {series: 'noctaya_gateway_demand{namespace="models",llmgateway="all",llmservice="chat"}', values: 0x9 2x50}
      - {series: 'noctaya_gateway_demand{namespace="models",llmgateway="all",llmservice="code"}', values: 0x60}
      - {series: 'noctaya_gateway_demand{namespace="models",llmgateway="well",llmservice="calm"}', values: 2x60}
      - {series: 'noctaya_gateway_demand{namespace="models",llmgateway="quiet",llmservice="asleep"}', values: 1x60}
      - {series: 'noctaya_operator_autoscaling_paused{namespace="models",llmservice="asleep"}', values: 1x60}
      - {series: 'noctaya_gateway_undelivered_demand_seconds{namespace="models",llmgateway="all",llmservice="chat"}', values: 0x9 30+30x50}
      - {series: 'noctaya_gateway_rejections_total{reason="queue_full",namespace="models",llmgateway="all",llmservice="chat"}', values: 0+30x60}
      - {series: 'noctaya_gateway_document_faults{namespace="models",llmgateway="all",pod="all-llmgateway-1"}', values: 0x9 3x50}
      - {series: 'noctaya_gateway_document_faults{namespace="models",llmgateway="well",pod="well-llmgateway-1"}', values: 0x60}
    alert_rule_test:
      - {alertname: NoctayaScalerNotConnected, eval_time: 4m, exp_alerts: []}
      - {alertname: NoctayaDemandUnheard, eval_time: 4m, exp_alerts: []}
      - {alertname: NoctayaGatewayDocuments, eval_time: 4m, exp_alerts: []}
      - alertname: NoctayaScalerNotConnected
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: models, llmgateway: all}
            exp_annotations:
              runbook_url: docs/operate/monitoring.md#noctayascalernotconnected
              summary: KEDA is not connected to models/all
              description: Cold requests wait for KEDA's next poll; look at KEDA's operator, NetworkPolicies on port 9090, mTLS.
      - alertname: NoctayaDemandUnheard
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: models, llmgateway: all, llmservice: chat}
            exp_annotations:
              runbook_url: docs/operate/monitoring.md#noctayademandunheard
              summary: models/chat has demand but KEDA is not connected
              description: Held requests time out unless KEDA's poll finds them; noctaya doctor names the cause.
      - alertname: NoctayaDemandUndelivered
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: models, llmgateway: all, llmservice: chat}
            exp_annotations:
              runbook_url: docs/operate/monitoring.md#noctayademandundelivered
              summary: A gateway of models/chat can't report its demand
              description: Look at Deployment all-llmgateway-scaler and at NetworkPolicies on port 9091.
      - alertname: NoctayaQueueFull
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: models, llmservice: chat}
            exp_annotations:
              runbook_url: docs/operate/monitoring.md#noctayaqueuefull
              summary: "models/chat refuses requests: its queue is full"
              description: noctaya explain says whether the maximum, the queue or the cluster keeps further replicas away.
      - alertname: NoctayaGatewayDocuments
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: models, llmgateway: all, pod: all-llmgateway-1}
            exp_annotations:
              runbook_url: docs/operate/monitoring.md#noctayagatewaydocuments
              summary: all-llmgateway-1 of models/all rejects the configuration of 3 services
              description: Its log names them; they stay as they were. Check that gateway and operator have the same version.

  - name: a certificate that is about to end
    interval: 1m
    input_series:
      # promtool's time begins at 0: 10 days and 20 days from there.
      - {series: 'noctaya_gateway_scaler_certificate_expiry_timestamp_seconds{side="server",namespace="models",llmservice="chat"}', values: 864000x20}
      - {series: 'noctaya_gateway_scaler_certificate_expiry_timestamp_seconds{side="server",namespace="models",llmservice="calm"}', values: 1728000x20}
    alert_rule_test:
      - alertname: NoctayaCertificateExpires
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: models, llmservice: chat}
            exp_annotations:
              runbook_url: docs/operate/monitoring.md#noctayacertificateexpires
              summary: The scaler certificate of models/chat ends in 9d 23h 50m 0s
              description: Renew the Secret that externalScaler.tls.serverSecretName names; no restart is needed.

  - name: a phase that takes twice its usual time
    interval: 10m
    input_series:
      # One activation in ten minutes for a day: 10 s each, the last hour 60 s each.
      - {series: 'noctaya_activation_phase_seconds_sum{phase="load",namespace="models",llmservice="chat"}', values: 0+10x144 1500+60x12}
      - {series: 'noctaya_activation_phase_seconds_count{phase="load",namespace="models",llmservice="chat"}', values: 0+1x157}
      - {series: 'noctaya_activation_phase_seconds_sum{phase="load",namespace="models",llmservice="calm"}', values: 0+10x144 1450+12x12}
      - {series: 'noctaya_activation_phase_seconds_count{phase="load",namespace="models",llmservice="calm"}', values: 0+1x157}
    alert_rule_test:
      - alertname: NoctayaActivationSlowerThanUsual
        eval_time: 23h
        exp_alerts: []
      - alertname: NoctayaActivationSlowerThanUsual
        eval_time: 25h30m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: models, llmservice: chat, phase: load}
            exp_annotations:
              runbook_url: docs/operate/monitoring.md#noctayaactivationslowerthanusual
              summary: Phase load of models/chat takes 1m 0s, over twice its usual time
              description: noctaya explain shows the last cold start; image_pull and weights point to the registry and the storage, load to the node.

  - name: wakes that fail
    interval: 1m
    input_series:
      - series: 'noctaya_gateway_standby_failures_total{kind="wake",namespace="models",llmservice="chat"}'
        values: 0x69 1x9 2x30
      # One failure, which both of its gateways report.
      - series: 'noctaya_gateway_standby_failures_total{kind="wake",namespace="models",llmservice="calm",pod="a"}'
        values: 0x69 1x40
      - series: 'noctaya_gateway_standby_failures_total{kind="wake",namespace="models",llmservice="calm",pod="b"}'
        values: 0x69 1x40
    alert_rule_test:
      - alertname: NoctayaStandbyFails
        eval_time: 78m
        exp_alerts: []
      - alertname: NoctayaStandbyFails
        eval_time: 85m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: models, llmservice: chat, kind: wake}
            exp_annotations:
              runbook_url: docs/operate/monitoring.md#noctayastandbyfails
              summary: The engine of models/chat repeatedly fails to wake
              description: Each failure costs a full start. The engine's log has the cause; check its share of device memory, and spec.resources.memory.

  - name: a download that is stalled
    interval: 1m
    input_series:
      - {series: 'noctaya_operator_prewarm_bytes_done{namespace="models",llmservice="chat"}', values: 0+100x10 1000x30}
      - {series: 'noctaya_operator_prewarm_bytes_total{namespace="models",llmservice="chat"}', values: 5000x40}
      - {series: 'noctaya_operator_prewarm_bytes_done{namespace="models",llmservice="done"}', values: 5000x40}
      - {series: 'noctaya_operator_prewarm_bytes_total{namespace="models",llmservice="done"}', values: 5000x40}
      - {series: 'noctaya_operator_prewarm_bytes_done{namespace="models",llmservice="chat",instance="follower"}', values: 100x40}
      - {series: 'noctaya_operator_prewarm_bytes_total{namespace="models",llmservice="chat",instance="follower"}', values: 5000x40}
      - {series: 'leader_election_master_status{instance="follower"}', values: 0x40}
    alert_rule_test:
      - alertname: NoctayaPrewarmStalled
        eval_time: 15m
        exp_alerts: []
      - alertname: NoctayaPrewarmStalled
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: models, llmservice: chat}
            exp_annotations:
              runbook_url: docs/operate/monitoring.md#noctayaprewarmstalled
              summary: The download for models/chat is stalled
              description: The log of the container prewarm says what it waits for. It is in the Job chat-prewarm, or with PerReplica in the replica's Pod.

  - name: degraded services
    interval: 1m
    input_series:
      - {series: 'noctaya_operator_services{phase="Degraded",instance="leader"}', values: 0x5 2x20}
      - {series: 'noctaya_operator_services{phase="Degraded",instance="follower"}', values: 0x5 2x20}
      - {series: 'leader_election_master_status{instance="leader"}', values: 1x26}
      - {series: 'leader_election_master_status{instance="follower"}', values: 0x26}
    alert_rule_test:
      - alertname: NoctayaServiceDegraded
        eval_time: 10m
        exp_alerts: []
      - alertname: NoctayaServiceDegraded
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              runbook_url: docs/operate/monitoring.md#noctayaservicedegraded
              summary: 2 services are degraded
              description: noctaya status -A lists them first.

  - name: failed updates, until they are corrected
    interval: 1m
    input_series:
      - {series: 'noctaya_operator_update_state{namespace="models",llmservice="chat",state="RolledBack",reason="ImagePullFailed",instance="leader"}', values: _x5 1x1 stale}
      - {series: 'noctaya_operator_update_state{namespace="models",llmservice="chat",state="Untried",reason="ImagePullFailed",instance="leader"}', values: _x7 1x8 stale}
      - {series: 'noctaya_operator_update_state{namespace="models",llmservice="chat",state="RolledBack",reason="ImagePullFailed",instance="follower"}', values: _x5 1x20}
      - {series: 'noctaya_operator_update_state{namespace="models",llmservice="coder",state="Failed",reason="ImagePullFailed",instance="leader"}', values: _x5 1x10 stale}
      - {series: 'noctaya_operator_update_state{namespace="models",llmservice="embed",state="Untried",instance="leader"}', values: 1x25}
      - {series: 'leader_election_master_status{instance="leader"}', values: 1x25}
      - {series: 'leader_election_master_status{instance="follower"}', values: 0x25}
    alert_rule_test:
      - alertname: NoctayaUpdateFailed
        eval_time: 4m
        exp_alerts: []
      - alertname: NoctayaUpdateFailed
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: models, llmservice: chat}
            exp_annotations:
              runbook_url: docs/operate/monitoring.md#noctayaupdatefailed
              summary: The update of models/chat has failed
              description: noctaya explain names the cause, and says whether the last good revision answers. Correct the change, or undo it.
          - exp_labels: {severity: warning, namespace: models, llmservice: coder}
            exp_annotations:
              runbook_url: docs/operate/monitoring.md#noctayaupdatefailed
              summary: The update of models/coder has failed
              description: noctaya explain names the cause, and says whether the last good revision answers. Correct the change, or undo it.
      - alertname: NoctayaUpdateFailed
        eval_time: 18m
        exp_alerts: []

  - name: the first replacement of an engine, and a later one
    interval: 1m
    input_series:
      - {series: 'noctaya_operator_engine_replacements_total{namespace="models",llmservice="chat",reason="EngineSilent"}', values: _x5 1x30 2x20}
    alert_rule_test:
      - alertname: NoctayaEngineReplaced
        eval_time: 7m
        exp_alerts: &replaced
          - exp_labels: {severity: warning, namespace: models, llmservice: chat, reason: EngineSilent}
            exp_annotations:
              runbook_url: docs/operate/monitoring.md#noctayaenginereplaced
              summary: An engine of models/chat stopped answering and was replaced
              description: noctaya explain shows the cause and the end of the old engine's log.
      - alertname: NoctayaEngineReplaced
        eval_time: 25m
        exp_alerts: []
      - alertname: NoctayaEngineReplaced
        eval_time: 38m
        exp_alerts: *replaced

  - name: an operator that leads and does nothing
    interval: 1m
    input_series:
      - {series: 'leader_election_master_status{name="noctaya",pod="a"}', values: 1x40}
      - {series: 'workqueue_depth{name="llmservice",controller="llmservice"}', values: 0x9 5x30}
      - {series: 'controller_runtime_reconcile_total{controller="llmservice",result="success"}', values: 0+1x10 10x30}
    alert_rule_test:
      - alertname: NoctayaOperatorNotReconciling
        eval_time: 9m
        exp_alerts: []
      - alertname: NoctayaOperatorNotReconciling
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: &nobody
              runbook_url: docs/operate/monitoring.md#noctayaoperatornotreconciling
              summary: No operator reconciles
              description: Models keep serving, but changes and status updates wait for an operator. Run noctaya doctor.

  - name: no leader, and no operator at all
    interval: 1m
    input_series:
      - {series: 'leader_election_master_status{name="noctaya",pod="a"}', values: 1x5 0x10 _x20}
      - {series: 'noctaya_operator_services{phase="Ready",pod="a"}', values: 0x15 _x20}
      - {series: 'leader_election_master_status{name="karpenter",instance="other"}', values: 1x36}
      - {series: 'workqueue_depth{name="llmservice",controller="llmservice"}', values: 0x15 _x20}
    alert_rule_test:
      - alertname: NoctayaOperatorNotReconciling
        eval_time: 5m
        exp_alerts: []
      - alertname: NoctayaOperatorNotReconciling
        eval_time: 14m
        exp_alerts: [{exp_labels: {severity: critical}, exp_annotations: *nobody}]
      - alertname: NoctayaOperatorNotReconciling
        eval_time: 30m
        exp_alerts: [{exp_labels: {severity: critical}, exp_annotations: *nobody}]

  - name: operators that only stand by, and one that works without an election
    interval: 1m
    input_series:
      - {series: 'workqueue_depth{name="llmservice",controller="llmservice",pod="alone"}', values: 0x20 _x20}
      - {series: 'up{pod="standby"}', values: 1x40}
    alert_rule_test:
      - alertname: NoctayaOperatorNotReconciling
        eval_time: 20m
        exp_alerts: []
      - alertname: NoctayaOperatorNotReconciling
        eval_time: 35m
        exp_alerts: [{exp_labels: {severity: critical}, exp_annotations: *nobody}]

  - name: one service that fails again and again, and a failure that passes
    interval: 1m
    input_series:
      # One fails every 17 minutes; the other one fails for three minutes.
      - {series: 'controller_runtime_reconcile_errors_total{controller="llmservice"}', values: 0x9 17x16 18x16 19x16 20x16 21x16}
      - {series: 'controller_runtime_reconcile_errors_total{controller="inferenceruntime"}', values: 0x9 10 12 14x80}
    alert_rule_test:
      - alertname: NoctayaReconcileErrors
        eval_time: 25m
        exp_alerts: []
      - alertname: NoctayaReconcileErrors
        eval_time: 70m
        exp_alerts:
          - exp_labels: {severity: warning, controller: llmservice}
            exp_annotations:
              runbook_url: docs/operate/monitoring.md#noctayareconcileerrors
              summary: The API server refuses or fails the operator's requests
              description: Check the operator's log for missing permissions.

  - name: refused requests of the operator
    interval: 1m
    input_series:
      - {series: 'controller_runtime_reconcile_errors_total{controller="llmservice"}', values: 0+12x40}
      - {series: 'controller_runtime_reconcile_errors_total{controller="inferenceruntime"}', values: 0+1x40}
    alert_rule_test:
      - alertname: NoctayaReconcileErrors
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, controller: llmservice}
            exp_annotations:
              runbook_url: docs/operate/monitoring.md#noctayareconcileerrors
              summary: The API server refuses or fails the operator's requests
              description: Check the operator's log for missing permissions.

  - name: another project's controller fails and has no leader, while ours works without an election
    interval: 1m
    input_series:
      - {series: 'workqueue_depth{name="llmservice",controller="llmservice",instance="ours"}', values: 0x70}
      - {series: 'noctaya_operator_services{phase="Ready",instance="ours"}', values: 1x70}
      - {series: 'controller_runtime_reconcile_errors_total{controller="nodeclaim.lifecycle",instance="other"}', values: 0+60x70}
      - {series: 'leader_election_master_status{name="karpenter",instance="other"}', values: 0x70}
    alert_rule_test:
      - alertname: NoctayaReconcileErrors
        eval_time: 70m
        exp_alerts: []
      - alertname: NoctayaOperatorNotReconciling
        eval_time: 70m
        exp_alerts: []
