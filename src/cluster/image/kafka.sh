#!/bin/bash
# Runs a tool of Kafka as this node, which has all permissions. Written by kraftlet init.
set -e

# Since Kafka 4.2, all tools have the option --command-config (KIP-1147).
has_uniform_options=true

if [[ $# = 0 || $1 = -* ]]; then
    echo "usage: $0 TOOL [OPTION]..., as in: $0 topics --list" >&2
    exit 64
fi
tool=${1#kafka-}
tool=${tool%.sh}
shift

PATH=$PATH:/opt/kafka/bin:/opt/bitnami/kafka/bin
if ! program=$(type -P "kafka-$tool.sh" || type -P "kafka-$tool"); then
    echo "there is no tool kafka-$tool in PATH, expected a name such as topics, acls, configs or console-consumer" >&2
    exit 64
fi

# A tool shares the container with Kafka, so it must take neither Kafka's heap nor the ports of its agents.
export KAFKA_HEAP_OPTS=-Xmx256m
unset KAFKA_JMX_OPTS JMX_PORT KAFKA_DEBUG KAFKA_JVM_PERFORMANCE_OPTS KAFKA_GC_LOG_OPTS KAFKA_LOG4J_OPTS
read -r -d '' -a java_options <<<"${JAVA_TOOL_OPTIONS:-} ${JDK_JAVA_OPTIONS:-} ${KAFKA_OPTS:-}" || true
unset JAVA_TOOL_OPTIONS JDK_JAVA_OPTIONS
export KAFKA_OPTS=
for option in "${java_options[@]}"; do
    [[ $option != -D* || $option = -Dcom.sun.management.* ]] || KAFKA_OPTS+=" $option"
done

config=${0%/*}/tools.properties
config_option=--command-config
case $tool:$has_uniform_options in
dump-log:* | jmx:* | metadata-shell:* | replica-verification:* | run-class:* | storage:*) exec "$program" "$@" ;;
producer-perf-test:false) exec "$program" --producer.config "$config" "$@" ;;
cluster:false) config_option=--config ;;
leader-election:false) config_option=--admin.config ;;
streams-application-reset:false) config_option=--config-file ;;
*-producer:false) config_option=--producer.config ;;
*-consumer:false | consumer-perf-test:false) config_option=--consumer.config ;;
esac

servers=$(sed -n 's/^bootstrap.servers=//p' "$config")
address=(--bootstrap-server "$servers")
if [[ " $*" = *" --bootstrap-controller"* ]]; then
    address=()
    config=${0%/*}/controller-tools.properties
elif [[ " $*" = *" --bootstrap-server"* ]]; then
    address=()
elif [[ -z $servers ]]; then
    echo "this node has no credentials for the brokers; run the tool in the pod of a broker" >&2
    exit 64
fi
login=("$config_option" "$config")
[[ " $*" != *" $config_option"* ]] || login=()

# Only this tool takes its options after its command.
[[ $tool != cluster ]] || exec "$program" "$@" "${address[@]}" "${login[@]}"
exec "$program" "${address[@]}" "${login[@]}" "$@"
