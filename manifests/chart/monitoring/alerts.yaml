# Alerting rules for the metrics of kraftlet's agents. docs/how-to/monitoring.md describes how to apply them.
#
# The scrape targets must have these labels: job="kraftlet", namespace, kafka_cluster, pod.
# severity: critical needs a reaction at once; warning can wait until the next working day.
# The first group pages on symptoms, whatever their cause. In the others, each cause gives one alert. A problem of the quorum gives
# one alert for the cluster and not one for each node.
groups:
- name: kraftlet-outages
  interval: 30s
  rules:
  # The desired replicas of each StatefulSet with brokers. It is empty without kube-state-metrics. To the agents' metrics alone, pods
  # that have vanished look like a stop.
  - record: statefulset:kraftlet_desired_brokers:count
    expr: |
      group by (namespace, kafka_cluster, statefulset) (
        label_replace(last_over_time(kraftlet_broker_state[1d]), "statefulset", "$1", "pod", "(.+)-[0-9]+")
      )
        * on (namespace, statefulset) group_left max by (namespace, statefulset) (kube_statefulset_replicas)

  # A stopped or removed cluster has no sample. Readiness alone is not enough, because a combined node is also ready while it waits
  # for other pods. An attached agent that cannot query Kafka has only its readiness. If Kubernetes holds no pod of a broker as
  # ready, the Services have no endpoint, whatever the agents report.
  - record: kafka_cluster:kraftlet_ready_brokers:count
    expr: |
      count by (namespace, kafka_cluster) (
        kraftlet_ready == 1 and on (job, instance) (
          kraftlet_broker_state{state=~"Unfenced|Stale"}
            or (kraftlet_broker_state{state="Unknown"} and on (job, instance) kraftlet_conditions{reason="QuorumNotObservable"})
        )
      )
        unless sum by (namespace, kafka_cluster) (
          statefulset:kraftlet_desired_brokers:count
            * on (namespace, statefulset) group_left max by (namespace, statefulset) (kube_statefulset_status_replicas_ready)
        ) == 0
        or 0 * count by (namespace, kafka_cluster) (up{job="kraftlet"})
        or 0 * count by (namespace, kafka_cluster) (
          statefulset:kraftlet_desired_brokers:count > 0 and on (namespace, statefulset) kube_statefulset_status_replicas_ready == 0
        )

  # The next two rules carry their own last result forward. This one does so for 30 days, also through a stop.
  - record: kafka_cluster:kraftlet_last_ready:timestamp_seconds
    expr: |
      time() + 0 * (kafka_cluster:kraftlet_ready_brokers:count > 0)
        or last_over_time(kafka_cluster:kraftlet_last_ready:timestamp_seconds[6h]) > time() - 30 * 86400

  # Until this time, a stop or a start explains an outage. The first line that has a value counts:
  # scaled to zero; a broker is ready; no change; pods are back after a short gap, as after their deletion; pods have appeared.
  - record: kafka_cluster:kraftlet_start_deadline:timestamp_seconds
    expr: |
      time() + 600 + (sum by (namespace, kafka_cluster) (statefulset:kraftlet_desired_brokers:count) == 0)
        or 0 * (kafka_cluster:kraftlet_ready_brokers:count > 0)
        or (kafka_cluster:kraftlet_start_deadline:timestamp_seconds and kafka_cluster:kraftlet_ready_brokers:count)
        or time() + 120 + 0 * (kafka_cluster:kraftlet_ready_brokers:count and last_over_time(kafka_cluster:kraftlet_start_deadline:timestamp_seconds[3m]) < time())
        or time() + 600 + 0 * kafka_cluster:kraftlet_ready_brokers:count

  # The median ignores a broker that is ready for a moment between its crashes. It adds a minute to the delay.
  - alert: KraftletNoReadyBroker
    expr: |
      quantile_over_time(0.5, kafka_cluster:kraftlet_ready_brokers:count[2m]) == 0
        and kafka_cluster:kraftlet_ready_brokers:count
        and kafka_cluster:kraftlet_last_ready:timestamp_seconds
        unless kafka_cluster:kraftlet_start_deadline:timestamp_seconds > time()
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: "{{ $labels.kafka_cluster }} has no ready broker"
      description: >-
        No broker of {{ $labels.kafka_cluster }} in {{ $labels.namespace }} has been ready for most of the last 3 minutes. Either
        clients cannot use the cluster, or Prometheus cannot scrape its agents.
      runbook: kubectl kraftlet doctor
      runbook_url: docs/runbooks.md#kraftletnoreadybroker

  # Several brokers, or the only one. A single handshake that succeeds ends the condition, so it counts for another minute.
  - alert: KraftletBrokersTakeNoConnections
    expr: |
      count by (namespace, kafka_cluster) (
        min_over_time(kraftlet_condition_deadline_timestamp_seconds{reason="ListenerNotResponding"}[1m]) <= time()
          or on (job, instance) kraftlet_broker_state{state="Frozen"}
      )
        >= clamp_max(count by (namespace, kafka_cluster) (kraftlet_broker_state), 2)
        unless kafka_cluster:kraftlet_start_deadline:timestamp_seconds > time()
        unless on (namespace, kafka_cluster) ALERTS{alertname="KraftletNoReadyBroker", alertstate="firing"}
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: Brokers of {{ $labels.kafka_cluster }} accept no new connections
      description: >-
        {{ $value }} brokers of {{ $labels.kafka_cluster }} in {{ $labels.namespace }} have a listener that does not respond. Clients
        that start or reconnect cannot use the partitions on those brokers.
      runbook: kubectl kraftlet doctor
      runbook_url: docs/runbooks.md#kraftletbrokerstakenoconnections

# For the dashboards: the nodes that should exist. A pod without an address is no scrape target, so the targets cannot be counted.
- name: kraftlet-nodes-desired
  rules:
  # A StatefulSet without a ready pod keeps its sample for as long as it exists. It is empty without kube-state-metrics.
  - record: statefulset:kraftlet_desired_nodes:count
    expr: |
      group by (namespace, kafka_cluster, statefulset) (
        label_replace(last_over_time(up{job="kraftlet"}[1h]), "statefulset", "$1", "pod", "(.+)-[0-9]+")
          or (last_over_time(statefulset:kraftlet_desired_nodes:count[6h]) and on (namespace, statefulset) kube_statefulset_status_replicas_ready == 0)
      )
        * on (namespace, statefulset) group_left max by (namespace, statefulset) (kube_statefulset_replicas)

  # Only the settings have a pool whose pods have never run. Without kube-state-metrics, a cluster that was stopped or removed
  # looks like an outage, and counts for a day.
  - record: kafka_cluster:kraftlet_desired_nodes:count
    expr: |
      max by (namespace, kafka_cluster) (
        kraftlet_cluster_nodes or sum by (namespace, kafka_cluster) (statefulset:kraftlet_desired_nodes:count)
      )
        or max by (namespace, kafka_cluster) (last_over_time(kraftlet_cluster_nodes[1d])) unless on () kube_statefulset_replicas

- name: kraftlet-agents
  rules:
  - alert: KraftletAgentsAbsent
    expr: absent(up{job="kraftlet"})
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: Prometheus scrapes no kraftlet agent
      description: Prometheus has had no target of the job kraftlet for 10 minutes. Without targets, no alert about Kafka's nodes can fire.
      runbook: kraftlet status --all
      runbook_url: docs/runbooks.md#kraftletagentsabsent

  - alert: KraftletAgentDown
    expr: up{job="kraftlet"} == 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: The kraftlet agent of {{ $labels.pod }} is unreachable
      description: >-
        Prometheus has not been able to scrape the agent of {{ $labels.pod }} in {{ $labels.namespace }} for 10 minutes. The
        whole pod may be down. If Kafka still runs, its certificates may not be renewed.
      runbook: kraftlet status --all
      runbook_url: docs/runbooks.md#kraftletagentdown

# The thresholds depend on the lifetime of the installed leaf. A warning fires when a fifth of it is left, but not earlier than
# 14 days before the end. A critical alert fires when a twentieth is left, but not earlier than 3 days before the end.
- name: kraftlet-certificates
  rules:
  - alert: KraftletLeafExpired
    expr: time() - min without (channel) (kraftlet_leaf_not_after_timestamp_seconds) >= 0
    labels: {severity: critical}
    annotations:
      summary: "{{ $labels.pod }} uses an expired certificate"
      description: >-
        A TLS channel of {{ $labels.pod }} in {{ $labels.namespace }} uses a version of certificate {{ $labels.certificate }} that
        expired {{ $value | humanizeDuration }} ago. Open connections continue to work, but new connections fail.
      runbook: kubectl kraftlet doctor
      runbook_url: docs/runbooks.md#kraftletleafexpired

  - alert: KraftletLeafExpiresSoon
    expr: |
      min without (channel) (kraftlet_leaf_not_after_timestamp_seconds unless kraftlet_restart_needed_by_timestamp_seconds) - time()
        < clamp_max(0.05 * (kraftlet_installed_leaf_not_after_timestamp_seconds - kraftlet_installed_leaf_not_before_timestamp_seconds), 3 * 86400)
        > 0
    for: 1m
    labels: {severity: critical}
    annotations: &leaf-expires-soon
      summary: A certificate that {{ $labels.pod }} uses expires in {{ $value | humanizeDuration }}
      description: >-
        The renewal of certificate {{ $labels.certificate }} of {{ $labels.pod }} in {{ $labels.namespace }} is overdue. In
        {{ $value | humanizeDuration }} a TLS channel will have no valid certificate.
      runbook: kubectl kraftlet doctor
      runbook_url: docs/runbooks.md#kraftletleafexpiressoon

  - alert: KraftletLeafExpiresSoon
    expr: |
      min without (channel) (kraftlet_leaf_not_after_timestamp_seconds unless kraftlet_restart_needed_by_timestamp_seconds) - time()
        < clamp_max(0.2 * (kraftlet_installed_leaf_not_after_timestamp_seconds - kraftlet_installed_leaf_not_before_timestamp_seconds), 14 * 86400)
        >= clamp_max(0.05 * (kraftlet_installed_leaf_not_after_timestamp_seconds - kraftlet_installed_leaf_not_before_timestamp_seconds), 3 * 86400)
    for: 10m
    labels: {severity: warning}
    annotations: *leaf-expires-soon

  - alert: KraftletRestartNeeded
    expr: |
      min without (channel) (kraftlet_restart_needed_by_timestamp_seconds) - time()
        < clamp_max(0.05 * (kraftlet_installed_leaf_not_after_timestamp_seconds - kraftlet_installed_leaf_not_before_timestamp_seconds), 3 * 86400)
        > 0
    for: 1m
    labels: {severity: critical}
    annotations: &restart-needed
      summary: Kafka in {{ $labels.pod }} must be restarted within {{ $value | humanizeDuration }}
      description: >-
        A TLS channel of {{ $labels.pod }} in {{ $labels.namespace }} cannot reload certificate {{ $labels.certificate }}, and the
        certificate that it uses expires in {{ $value | humanizeDuration }}. Restart the pods before then, one at a time.
      runbook: kubectl kraftlet doctor
      runbook_url: docs/runbooks.md#kraftletrestartneeded

  - alert: KraftletRestartNeeded
    expr: |
      min without (channel) (kraftlet_restart_needed_by_timestamp_seconds) - time()
        < clamp_max(0.2 * (kraftlet_installed_leaf_not_after_timestamp_seconds - kraftlet_installed_leaf_not_before_timestamp_seconds), 14 * 86400)
        >= clamp_max(0.05 * (kraftlet_installed_leaf_not_after_timestamp_seconds - kraftlet_installed_leaf_not_before_timestamp_seconds), 3 * 86400)
    for: 10m
    labels: {severity: warning}
    annotations: *restart-needed

  - alert: KraftletRenewalFailing
    expr: |
      kraftlet_renewal_attempts >= 3
        unless min without (channel) (kraftlet_leaf_not_after_timestamp_seconds) - time()
          < clamp_max(0.2 * (kraftlet_installed_leaf_not_after_timestamp_seconds - kraftlet_installed_leaf_not_before_timestamp_seconds), 14 * 86400)
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: The renewal of a certificate of {{ $labels.pod }} has failed {{ $value }} times
      description: >-
        Certificate {{ $labels.certificate }} of {{ $labels.pod }} in {{ $labels.namespace }} could not be renewed in {{ $value }}
        consecutive attempts. The certificate in use is still valid.
      runbook: kraftlet status --pod-name {{ $labels.pod }}
      runbook_url: docs/runbooks.md#kraftletrenewalfailing

  # An agent reports a CA above its leaf 30 days before the end, or in proportion if its lifetime is less than a year.
  - alert: KraftletCaExpiresSoon
    expr: |
      min by (namespace, kafka_cluster) (kraftlet_condition_deadline_timestamp_seconds{reason="CertificateExpiresSoon"}) - time() < 3 * 86400
    labels: {severity: critical}
    annotations: &ca-expires-soon
      summary: A CA of {{ $labels.kafka_cluster }} expires in {{ $value | humanizeDuration }}
      description: >-
        The certificates of {{ $labels.kafka_cluster }} in {{ $labels.namespace }} depend on a CA that has to be replaced. A renewal
        does not help. After the CA expires, new connections fail.
      runbook: kubectl kraftlet doctor
      runbook_url: docs/runbooks.md#kraftletcaexpiressoon

  - alert: KraftletCaExpiresSoon
    expr: |
      min by (namespace, kafka_cluster) (kraftlet_condition_deadline_timestamp_seconds{reason="CertificateExpiresSoon"}) - time() >= 3 * 86400
    labels: {severity: warning}
    annotations: *ca-expires-soon

  - alert: KraftletCaExpired
    expr: count by (namespace, kafka_cluster) (kraftlet_conditions{reason="CaExpired"})
    labels: {severity: critical}
    annotations:
      summary: A CA of {{ $labels.kafka_cluster }} has expired
      description: >-
        {{ $value }} nodes of {{ $labels.kafka_cluster }} in {{ $labels.namespace }} have a certificate that chains to an expired CA.
        Clients that check the CA's validity cannot connect.
      runbook: kubectl kraftlet doctor
      runbook_url: docs/runbooks.md#kraftletcaexpired

  - alert: KraftletCaRotationStalled
    expr: |
      count by (namespace, kafka_cluster, reason) (
        kraftlet_conditions{reason=~"NewCaNotTrusted|RestartNeededForTrust|OldCaInUse|RestartNeededForLeaf|TrustAnchorLimitExceeded"}
      )
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: The CA rotation of {{ $labels.kafka_cluster }} is not making progress
      description: >-
        {{ $value }} nodes of {{ $labels.kafka_cluster }} in {{ $labels.namespace }} have been in the same stage of a CA
        rotation for too long ({{ $labels.reason }}). Connections still work, because both CAs are trusted.
      runbook: kraftlet status --all
      runbook_url: docs/runbooks.md#kraftletcarotationstalled

- name: kraftlet-clients
  rules:
  # The other causes are those of revoked clients, of health checks and of port scans.
  - alert: KraftletClientHandshakesFailing
    expr: |
      sum by (namespace, kafka_cluster, listener, cause) (
        rate(kraftlet_client_handshake_failures_total{cause!~"Revoked|NotTls|Closed|Other"}[5m])
      ) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: Clients cannot connect to {{ $labels.kafka_cluster }}
      description: >-
        TLS handshakes with listener {{ $labels.listener }} of {{ $labels.kafka_cluster }} in {{ $labels.namespace }} have been
        failing for 15 minutes ({{ $labels.cause }}).
      runbook: kubectl kraftlet clients
      runbook_url: docs/runbooks.md#kraftletclienthandshakesfailing

  - alert: KraftletClientCertificatesExpiring
    expr: max by (namespace, kafka_cluster) (kraftlet_client_certificates_expiring) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: Client certificates of {{ $labels.kafka_cluster }} expire soon
      description: >-
        Clients of {{ $labels.kafka_cluster }} in {{ $labels.namespace }} use certificates that expire soon or have expired. A client
        with an expired certificate cannot reconnect. Restart the pods that doctor lists, and give other clients new certificates.
      runbook: kubectl kraftlet doctor
      runbook_url: docs/runbooks.md#kraftletclientcertificatesexpiring

  - alert: KraftletRevocationsIncomplete
    expr: |
      count by (namespace, kafka_cluster, reason) (
        kraftlet_conditions{reason=~"CrlIgnored|CrlStale|NodeCertificateRevoked|RevocationListFull|RevocationNotInForce|RevocationsNotStored"}
      )
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.kafka_cluster }} may accept revoked certificates"
      description: "{{ $value }} nodes of {{ $labels.kafka_cluster }} in {{ $labels.namespace }} report {{ $labels.reason }}."
      runbook: kubectl kraftlet status
      runbook_url: docs/runbooks.md#kraftletrevocationsincomplete

- name: kraftlet-quorum
  rules:
  # The deadline of the condition is in the future while the pods of a stopped cluster start.
  - alert: KraftletQuorumMajorityLost
    expr: |
      sum by (namespace, kafka_cluster) (kraftlet_quorum_state{state=~"MajorityLost|Leaderless"})
        > 0.5 * sum by (namespace, kafka_cluster) (kraftlet_quorum_state)
        and on (namespace, kafka_cluster) kraftlet_condition_deadline_timestamp_seconds{reason="QuorumMajorityLost"} <= time()
        unless kafka_cluster:kraftlet_start_deadline:timestamp_seconds > time()
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: The controllers of {{ $labels.kafka_cluster }} have lost their majority
      description: >-
        {{ $value }} nodes of {{ $labels.kafka_cluster }} in {{ $labels.namespace }} can reach too few controllers to elect a leader.
        No topic, partition leader or ISR can change, so writes fail wherever a broker is down too. Restart the missing controllers
        with their existing disks.
      runbook: kubectl kraftlet doctor
      runbook_url: docs/runbooks.md#kraftletquorummajoritylost

  - alert: KraftletQuorumLeaderless
    expr: |
      sum by (namespace, kafka_cluster) (kraftlet_quorum_state{state=~"MajorityLost|Leaderless"})
        > 0.5 * sum by (namespace, kafka_cluster) (kraftlet_quorum_state)
        unless on (namespace, kafka_cluster) kraftlet_quorum_state{state="MajorityLost"}
        unless kafka_cluster:kraftlet_start_deadline:timestamp_seconds > time()
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: The controllers of {{ $labels.kafka_cluster }} have no leader
      description: >-
        {{ $value }} nodes of {{ $labels.kafka_cluster }} in {{ $labels.namespace }} can reach enough controllers to elect a leader,
        but there is no leader. The controllers cannot communicate with each other, for example because their certificates are expired
        or not trusted.
      runbook: kubectl kraftlet doctor
      runbook_url: docs/runbooks.md#kraftletquorumleaderless

  # Controllers on failed machines refuse no connection, so no agent can tell that the majority is lost.
  # Most nodes, or most brokers: dedicated controllers may work, and be cut off from them.
  - alert: KraftletQuorumUnreachable
    expr: |
      (
        count by (namespace, kafka_cluster) (kraftlet_conditions{reason=~"QuorumUnknown|QuorumMajorityLost|QuorumLeaderless"})
          > 0.5 * sum by (namespace, kafka_cluster) (kraftlet_quorum_state)
        or count by (namespace, kafka_cluster) (
          kraftlet_conditions{reason=~"QuorumUnknown|QuorumMajorityLost|QuorumLeaderless"} and on (job, instance) kraftlet_broker_state
        )
          > 0.5 * count by (namespace, kafka_cluster) (kraftlet_broker_state)
      )
        unless kafka_cluster:kraftlet_start_deadline:timestamp_seconds > time()
        unless on (namespace, kafka_cluster) ALERTS{alertname=~"Kraftlet(NoReadyBroker|QuorumMajorityLost|QuorumLeaderless)", alertstate="firing"}
    for: 3m
    labels: {severity: critical}
    annotations:
      summary: Most nodes of {{ $labels.kafka_cluster }} cannot reach the controllers
      description: >-
        {{ $value }} nodes of {{ $labels.kafka_cluster }} in {{ $labels.namespace }} find no quorum leader. The machines of the
        controllers are down, or the network, DNS or TLS fails between the nodes.
      runbook: kubectl kraftlet doctor
      runbook_url: docs/runbooks.md#kraftletquorumunreachable

  - alert: KraftletQuorumWedged
    expr: |
      sum by (namespace, kafka_cluster) (kraftlet_quorum_state{state="Wedged"})
        > 0.5 * sum by (namespace, kafka_cluster) (kraftlet_quorum_state)
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: The controllers of {{ $labels.kafka_cluster }} are not committing records
      description: >-
        {{ $value }} nodes of {{ $labels.kafka_cluster }} in {{ $labels.namespace }} find a leader whose high watermark does
        not advance, although Kafka writes two metadata records a second.
      runbook: kubectl kraftlet doctor
      runbook_url: docs/runbooks.md#kraftletquorumwedged

  - alert: KraftletQuorumUnstable
    expr: |
      max by (namespace, kafka_cluster) (kraftlet_quorum_epochs_per_minute)
        and on (namespace, kafka_cluster) kraftlet_quorum_state{state="Unstable"}
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: The controllers of {{ $labels.kafka_cluster }} elect new leaders repeatedly
      description: >-
        The quorum of {{ $labels.kafka_cluster }} in {{ $labels.namespace }} has had {{ $value }} new epochs in the last
        minute, and has been unstable for 5 minutes.
      runbook: kubectl kraftlet doctor
      runbook_url: docs/runbooks.md#kraftletquorumunstable

  - alert: KraftletQuorumNoSpareVoter
    expr: |
      min by (namespace, kafka_cluster) (kraftlet_quorum_spare_voters) == 0
        and max by (namespace, kafka_cluster) (kraftlet_quorum_voters) >= 3
        unless on (namespace, kafka_cluster) kraftlet_quorum_state{state=~"MajorityLost|Leaderless|Wedged"}
        unless on (namespace, kafka_cluster) kraftlet_controller_state{state="LostIdentity"}
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: The quorum of {{ $labels.kafka_cluster }} tolerates no further failure
      description: >-
        The quorum of {{ $labels.kafka_cluster }} in {{ $labels.namespace }} has had {{ $value }} spare voters for 10 minutes.
        It still works, but loses its majority when one more voter fails. Do not restart a voter that is caught up.
      runbook: kraftlet status --all
      runbook_url: docs/runbooks.md#kraftletquorumnosparevoter

  - alert: KraftletVoterNotFetching
    expr: |
      max by (namespace, kafka_cluster, voter) (kraftlet_quorum_voter_fetch_age_seconds) > 30
        unless on (namespace, kafka_cluster) kraftlet_quorum_spare_voters == 0
        unless on (namespace, kafka_cluster) kraftlet_quorum_state{state=~"MajorityLost|Leaderless|Wedged"}
        unless on (namespace, kafka_cluster) kraftlet_controller_state{state="LostIdentity"}
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: Voter {{ $labels.voter }} of {{ $labels.kafka_cluster }} is not fetching from the leader
      description: >-
        The leader of {{ $labels.kafka_cluster }} in {{ $labels.namespace }} received the last fetch request from voter
        {{ $labels.voter }} {{ $value | humanizeDuration }} ago. The quorum still tolerates the failure of another voter.
      runbook: kraftlet status --all
      runbook_url: docs/runbooks.md#kraftletvoternotfetching

  - alert: KraftletControllerNotVoter
    expr: kraftlet_controller_state{state="NotAVoter"} == 1
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.pod }} is a controller but not a voter"
      description: >-
        The settings of {{ $labels.kafka_cluster }} in {{ $labels.namespace }} define {{ $labels.pod }} as a voter, but it has
        not been a voter of the quorum for 15 minutes.
      runbook: kubectl kraftlet doctor
      runbook_url: docs/runbooks.md#kraftletcontrollernotvoter

  - alert: KraftletControllerDirectoryIdMismatch
    expr: kraftlet_controller_state{state="LostIdentity"} == 1
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: "{{ $labels.pod }} has a directory id that does not match its voter entry"
      description: >-
        For 5 minutes, the quorum of {{ $labels.kafka_cluster }} in {{ $labels.namespace }} has had {{ $labels.pod }} as a
        voter with a directory id that is not on its disk, because the disk was replaced. The controller cannot vote until the
        old voter is removed and the controller has joined again.
      runbook: kubectl kraftlet doctor
      runbook_url: docs/runbooks.md#kraftletcontrollerdirectoryidmismatch

- name: kraftlet-nodes
  rules:
  - alert: KraftletNodeCannotReachQuorum
    expr: |
      kraftlet_quorum_state{state=~"Unknown|MajorityLost|Leaderless"} == 1
        unless on (namespace, kafka_cluster)
          sum by (namespace, kafka_cluster) (kraftlet_quorum_state{state=~"MajorityLost|Leaderless"})
            > 0.5 * sum by (namespace, kafka_cluster) (kraftlet_quorum_state)
        unless on (namespace, kafka_cluster) ALERTS{alertname=~"KraftletNoReadyBroker|KraftletQuorumUnreachable", alertstate="firing"}
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.pod }} cannot reach the quorum leader"
      description: >-
        {{ $labels.pod }} of {{ $labels.kafka_cluster }} in {{ $labels.namespace }} has found no leader for 10 minutes
        ({{ $labels.state }}). Check its network, its certificate and its permissions.
      runbook: kubectl kraftlet doctor
      runbook_url: docs/runbooks.md#kraftletnodecannotreachquorum

  # During a rolling update some peer is always down, so each new agent restarts the delay, unless it keeps restarting.
  - alert: KraftletPeersFailing
    expr: |
      count by (namespace, kafka_cluster) (max_over_time(kraftlet_peers_failing[2m]) > 0)
        unless on (namespace, kafka_cluster) (
          process_start_time_seconds{job="kraftlet"} > time() - 120
            unless on (namespace, pod) changes(max by (namespace, pod) (process_start_time_seconds{job="kraftlet"})[30m:1m]) > 1
        )
        unless on (namespace, kafka_cluster) ALERTS{
          alertname=~"Kraftlet(NoReadyBroker|BrokersTakeNoConnections|BrokerFenced|Quorum.*|VoterNotFetching)", alertstate="firing"
        }
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: Nodes of {{ $labels.kafka_cluster }} cannot use a peer
      description: >-
        For 15 minutes, {{ $value }} nodes of {{ $labels.kafka_cluster }} in {{ $labels.namespace }} have found another node down,
        slow or unreachable. Rolling updates and drains may wait, and the next failure may stop writes.
      runbook: kubectl kraftlet doctor
      runbook_url: docs/runbooks.md#kraftletpeersfailing

  - alert: KraftletBrokerFenced
    expr: |
      kraftlet_broker_state{state=~"Fenced|Frozen"} == 1
        unless on (namespace, kafka_cluster)
          sum by (namespace, kafka_cluster) (kraftlet_quorum_state{state=~"MajorityLost|Leaderless|Wedged"})
            > 0.5 * sum by (namespace, kafka_cluster) (kraftlet_quorum_state)
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: The broker in {{ $labels.pod }} serves no clients
      description: >-
        The broker in {{ $labels.pod }} of {{ $labels.kafka_cluster }} in {{ $labels.namespace }} has been {{ $labels.state }}
        for 5 minutes. Its replicas are out of sync, and partitions without another replica are unavailable.
      runbook: kubectl kraftlet doctor
      runbook_url: docs/runbooks.md#kraftletbrokerfenced

  - alert: KraftletBrokerStale
    expr: |
      kraftlet_broker_metadata_lag_records
        and on (job, instance) kraftlet_broker_state{state="Stale"}
        unless on (namespace, kafka_cluster)
          sum by (namespace, kafka_cluster) (kraftlet_quorum_state{state=~"MajorityLost|Leaderless|Wedged"})
            > 0.5 * sum by (namespace, kafka_cluster) (kraftlet_quorum_state)
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: The broker in {{ $labels.pod }} has outdated metadata
      description: >-
        The broker in {{ $labels.pod }} of {{ $labels.kafka_cluster }} in {{ $labels.namespace }} is {{ $value }} metadata
        records behind the quorum, and serves clients according to that old state.
      runbook: kubectl kraftlet doctor
      runbook_url: docs/runbooks.md#kraftletbrokerstale

  # The thresholds of KubePersistentVolumeFillingUp (kubernetes-mixin), without the metrics of the kubelet.
  - alert: KraftletLogDirNearlyFull
    expr: kraftlet_log_dir_free_bytes / kraftlet_log_dir_size_bytes < 0.03
    for: 1m
    labels: {severity: critical}
    annotations: &log-dir-nearly-full
      summary: A disk of {{ $labels.pod }} has {{ $value | humanizePercentage }} free
      description: >-
        The disk of log directory {{ $labels.log_dir }} of {{ $labels.pod }} in {{ $labels.namespace }} is nearly full. Kafka exits
        when the disk with its metadata log is full. Expand the volume, or shorten the retention of topics.
      runbook: kubectl kraftlet doctor
      runbook_url: docs/runbooks.md#kraftletlogdirnearlyfull

  - alert: KraftletLogDirNearlyFull
    expr: |
      kraftlet_log_dir_free_bytes / kraftlet_log_dir_size_bytes < 0.15 >= 0.03
        and predict_linear(kraftlet_log_dir_free_bytes[6h], 4 * 86400) < 0
    for: 1h
    labels: {severity: warning}
    annotations: *log-dir-nearly-full

  - alert: KraftletPropertyNotApplied
    expr: count by (namespace, kafka_cluster) (kraftlet_conditions{reason="PropertyNotApplied"})
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: A changed property of {{ $labels.kafka_cluster }} is not applied
      description: "{{ $value }} nodes of {{ $labels.kafka_cluster }} in {{ $labels.namespace }} use a value that differs from the settings. A shorter retention may be waiting for approval."
      runbook: kubectl kraftlet status
      runbook_url: docs/runbooks.md#kraftletpropertynotapplied

  - alert: KraftletDeclarationNotApplied
    expr: max by (namespace, kafka_cluster) (kraftlet_conditions{reason="DeclarationNotApplied"})
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: A declared topic or user of {{ $labels.kafka_cluster }} is not applied
      description: >-
        {{ $labels.kafka_cluster }} in {{ $labels.namespace }} differs from its declared topics or SCRAM users. A topic's retention
        may differ from the declared retention, and a client may be unable to log in. A change may be waiting for approval.
      runbook: kubectl kraftlet doctor
      runbook_url: docs/runbooks.md#kraftletdeclarationnotapplied

  # A day leaves time for a slow rollout, or for a nightly maintenance window.
  - alert: KraftletRestartPending
    expr: count by (namespace, kafka_cluster) (kraftlet_restart_pending == 1)
    for: 1d
    labels: {severity: warning}
    annotations:
      summary: Changed settings of {{ $labels.kafka_cluster }} have been waiting a day for a restart
      description: "{{ $value }} nodes of {{ $labels.kafka_cluster }} in {{ $labels.namespace }} still run with outdated settings."
      runbook: kubectl kraftlet status
      runbook_url: docs/runbooks.md#kraftletrestartpending

  # All other conditions, one alert for all nodes with the same condition. Conditions with an alert above are excluded.
  - alert: KraftletConditionAffectsService
    expr: |
      count by (namespace, kafka_cluster, reason) (
        kraftlet_condition_deadline_timestamp_seconds{reason=~"MetadataLost|LeaderDuplicate"} <= time()
      )
    for: 2m
    labels: {severity: critical}
    annotations: &condition-affects-service
      summary: "{{ $labels.reason }} in {{ $labels.kafka_cluster }}"
      description: >-
        {{ $value }} nodes of {{ $labels.kafka_cluster }} in {{ $labels.namespace }} report the condition {{ $labels.reason }}, which
        affects the service now. Run the runbook's command to see the details and a fix.
      runbook: kubectl kraftlet doctor
      runbook_url: docs/runbooks.md#kraftletconditionaffectsservice

  # An ISR that grows and shrinks again ends the condition for a moment, so it counts for another minute. The last broker of a
  # cluster that stops lacks replicas too.
  - alert: KraftletConditionAffectsService
    expr: |
      count by (namespace, kafka_cluster, reason) (
        min_over_time(kraftlet_condition_deadline_timestamp_seconds{reason="PartitionsUnderMinIsr"}[1m]) <= time()
      )
        unless on (namespace, kafka_cluster) kafka_cluster:kraftlet_start_deadline:timestamp_seconds > time()
    for: 3m
    labels: {severity: critical, reason: PartitionsUnderMinIsr}
    annotations: *condition-affects-service

  - alert: KraftletConditionAffectsService
    expr: |
      count by (namespace, kafka_cluster, reason) (
        kraftlet_condition_deadline_timestamp_seconds{
          reason!~"MetadataLost|LeaderDuplicate|PartitionsUnderMinIsr",
          reason!~"Quorum(Unknown|Degraded|MajorityLost|Leaderless|Unstable|Wedged)|ControllerNotFetching|ControllerNotVoter|ControllerDirectoryIdMismatch",
          reason!~"BrokerFenced|BrokerFrozen|BrokerMetadataStale|LogDirNearlyFull|CertificateExpiresSoon|CaExpired",
          reason!~"NewCaNotTrusted|RestartNeededForTrust|OldCaInUse|RestartNeededForLeaf|TrustAnchorLimitExceeded"
        } <= time()
          unless on (job, instance) kraftlet_leaf_not_after_timestamp_seconds <= time()
      )
    for: 10m
    labels: {severity: warning}
    annotations: *condition-affects-service

# Webhook and signer. Their targets have the labels job="kraftlet-system", component and pod.
# A component without pods has no targets. It counts as installed for a day after its last one.
- name: kraftlet-system
  rules:
  - alert: KraftletWebhookDown
    expr: >-
      max(max_over_time(up{job="kraftlet-system", component="webhook"}[1d]))
      unless max(up{job="kraftlet-system", component="webhook"}) == 1
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: No replica of the kraftlet webhook responds
      description: >-
        Prometheus has not been able to scrape any replica of the webhook for 5 minutes. Kafka pods cannot be created or replaced.
      runbook: kubectl kraftlet doctor --all-namespaces
      runbook_url: docs/runbooks.md#kraftletwebhookdown

  - alert: KraftletWebhookRefusesPods
    expr: sum by (reason) (rate(kraftlet_webhook_reviews_total{resource="pods", reason!="Admitted"}[20m])) > 0
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: The kraftlet webhook refuses pods with {{ $labels.reason }}
      description: >-
        The webhook has refused pods for 30 minutes. A Kafka pod may be missing. The webhook's log shows the affected namespace.
      runbook: kubectl kraftlet check
      runbook_url: docs/runbooks.md#kraftletwebhookrefusespods

  # A scale-down is refused until its drain has ended. A drain that is blocked or overdue is a condition of its broker.
  - alert: KraftletWebhookRefusesChanges
    expr: |
      sum by (reason) (rate(kraftlet_webhook_reviews_total{resource=~"statefulsets|configmaps", reason!="Admitted"}[20m])) > 0
        unless on (reason) label_replace(count(kraftlet_conditions{reason="BrokerDraining"}), "reason", "NodeNotDrained", "", "")
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: The kraftlet webhook refuses a change with {{ $labels.reason }}
      description: >-
        The webhook has refused settings or a StatefulSet for 30 minutes. A change is not being applied. The webhook's log shows the
        affected namespace.
      runbook: kubectl kraftlet check
      runbook_url: docs/runbooks.md#kraftletwebhookrefuseschanges

  - alert: KraftletDisruptionBlocked
    expr: time() - max by (pod_namespace, pod_name) (kraftlet_webhook_disruption_refused_timestamp_seconds) < 300
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: The eviction or the update of {{ $labels.pod_name }} in {{ $labels.pod_namespace }} is blocked
      description: >-
        The kraftlet webhook has refused to stop the pod for about 30 minutes. A drain or a rolling update cannot finish.
      runbook: kubectl kraftlet doctor --namespace {{ $labels.pod_namespace }}
      runbook_url: docs/runbooks.md#kraftletdisruptionblocked

  - alert: KraftletWebhookSlow
    expr: histogram_quantile(0.99, sum by (le) (rate(kraftlet_webhook_review_duration_seconds_bucket[10m]))) > 2.5
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: The kraftlet webhook responds slowly
      description: >-
        More than one in a hundred reviews takes longer than 2.5 seconds. After 10 seconds, the API server rejects the object.
      runbook: kubectl kraftlet check
      runbook_url: docs/runbooks.md#kraftletwebhookslow

  - alert: KraftletWebhookCertificateExpiresSoon
    expr: kraftlet_webhook_certificate_warning_timestamp_seconds < time()
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: The certificate of {{ $labels.pod }} expires soon
      description: >-
        The serving certificate of the webhook, or a CA above it, expires soon and was not renewed. Once it expires, Kafka pods cannot
        be created.
      runbook: kubectl kraftlet check
      runbook_url: docs/runbooks.md#kraftletwebhookcertificateexpiressoon

  - alert: KraftletSignerHasNoLeader
    expr: max(max_over_time(up{job="kraftlet-system", component="signer"}[1d])) unless max(kraftlet_signer_is_leader) == 1
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: The kraftlet signer has no leader
      description: >-
        No replica of the signer has been the leader for 5 minutes. New Kafka pods cannot get a certificate, and running pods cannot
        renew theirs.
      runbook: kubectl kraftlet doctor --all-namespaces
      runbook_url: docs/runbooks.md#kraftletsignerhasnoleader

  - alert: KraftletSignerCaLost
    expr: max by (ca) (kraftlet_signer_ca_lost) == 1
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: The CA {{ $labels.ca }} is lost
      description: >-
        The CA {{ $labels.ca }} is published, but it is not in its Secret. The signer issues no certificates for it and creates no
        new CA. Restore it as docs/how-to/back-up-and-restore.md describes.
      runbook: kubectl kraftlet doctor --all-namespaces
      runbook_url: docs/runbooks.md#kraftletsignercalost

  - alert: KraftletSignerCaRefused
    expr: min by (ca) (kraftlet_signer_ca_deadline_timestamp_seconds{reason="CaInputRefused"})
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: The signer refuses the next CA of {{ $labels.ca }}
      description: The Secret with your CA cannot be used. The signer continues with the current CA until it expires.
      runbook: kubectl kraftlet doctor --all-namespaces
      runbook_url: docs/runbooks.md#kraftletsignercarefused

  # The agents cannot report the CA of a stopped cluster, that of the signer itself, or a root above pod certificates.
  - alert: KraftletSignerCaExpiresSoon
    expr: |
      min by (ca) (kraftlet_signer_ca_deadline_timestamp_seconds{reason=~"CertificateExpiresSoon|CaExpired"})
        unless on (ca) label_join(kraftlet_conditions{reason=~"CertificateExpiresSoon|CaExpired"}, "ca", ".", "namespace", "kafka_cluster")
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: The CA {{ $labels.ca }} is valid only until {{ $value | humanizeTimestamp }}
      description: The CA in the signer's Secret {{ $labels.ca }}, or a CA above it, has to be replaced.
      runbook: kubectl kraftlet doctor --all-namespaces
      runbook_url: docs/runbooks.md#kraftletsignercaexpiressoon

  - alert: KraftletCaRotationScheduled
    expr: min by (ca) (kraftlet_signer_ca_deadline_timestamp_seconds{reason="CaRotationUnfinished"})
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: The signer switches to the next CA of {{ $labels.ca }} at {{ $value | humanizeTimestamp }}
      description: Clients with a copied truststore need the next CA by then, or they cannot connect.
      runbook: kubectl kraftlet rotate-ca --dry-run
      runbook_url: docs/runbooks.md#kraftletcarotationscheduled
