# A broker sends its heartbeat to another controller only after a request timeout. On a busy machine, that can take longer
# than the default of nine seconds, and Kafka would fence brokers that no fault has reached.
settings:
  properties:
    all: {broker.session.timeout.ms: 18000}
