# Commits that have broken a rule. Each tool applies them in this order to the example external.yaml. `set` has values by their JSON
# pointers, and `refusal` is a text in the first refusal. A commit that is refused is reverted, unless it only waits for a drain.
- name: a name for the default pool
  set: {/pools/0/name: other}
  refusal: would get the node id
- name: another name for the cluster
  set: {/fullnameOverride: orders}
  refusal: which the empty cluster orders would replace
- name: a list of listeners in place of the default one
  set: {/settings/listeners: [{name: PARTNERS, port: 9097, for: [clients]}]}
  refusal: use extraListeners to add a listener
- name: a removed listener beside a typo
  set: {/settings/listeners/2: null, /settings/superUsers: [CN=admin]}
  refusal: expected <type>:<name>
- name: larger disks
  set: {/storage: 20Gi}
  refusal: enlarge
- name: a second pool
  set: {/pools/1: {name: more, roles: [broker], nodeIds: {first: 2000}, replicas: 2}}
- name: the removal of that pool
  set: {/pools/1: null}
  refusal: cannot be deleted yet
- name: a log directory without a mount
  set: {/settings/storage/logDirs: [/var/lib/kafka/data/log, /unmounted/log]}
  refusal: /unmounted/log
- name: seven voters that never start
  set: {/replicas: 7}
  givenUpAt: statefulsets
  refusal: the commit is interrupted
- name: other node ports
  set: {/external/firstNodePort: 30200, /extraListeners/0/advertisedPort: "{30200+nodeId}"}
  refusal: clients of EXTERNAL would reach a broker only after its restart
- name: other node ports than the brokers advertise
  set: {/external/firstNodePort: 30200}
  refusal: would move away from the advertised port
- name: another port for clients
  set: {/settings/listeners/2/port: 9192}
  refusal: add a listener with another name and port
- name: the first of those stages
  set: {/settings/listeners/3: {name: MOVED, port: 9192, for: [clients]}}
- name: the last of those stages
  set: {/settings/listeners/2: null}
- name: another port for the agents
  set: {/settings/agent/port: 9650}
  refusal: networkPolicy.extraIngress
- name: the same as the refusal advises it
  set:
    /settings/agent/port: 9650
    /networkPolicy/extraIngress: [{ports: [{port: 9640}]}]
    /settingsAnnotations: {kraftlet.dev/accept: ChangeNeedsStages}
- name: a password for a PEM store
  set: {/settings/certificates/node/storePasswordFile: /etc/files/store}
  refusal: "settings.certificates.node.storePasswordFile: a PEM store has no password"
- name: the id of the running cluster
  set: {/settings/clusterId: q0vKzSbHQm6oXGrJv8mYmA}
  refusal: "`formed: true` together with its `clusterId`"
- name: a value that waits for its switch
  set: {/metrics/podMonitor/labels: {release: prometheus}}
