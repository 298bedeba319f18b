# The values with which every cluster of the tests begins.
cpu: 100m
memory: 1Gi
image: {repository: localhost/apache/kafka, pullPolicy: Never}
