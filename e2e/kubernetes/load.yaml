# Clients that produce and consume continuously: e2e/java/src/LoadClient.java.
apiVersion: v1
kind: Pod
metadata:
  name: load
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  securityContext:
    runAsNonRoot: true
    seccompProfile: {type: RuntimeDefault}
  volumes:
  - {name: load, secret: {secretName: load}}
  containers:
  - name: load
    image: localhost/apache/kafka:4.4.0
    imagePullPolicy: Never
    command: [/opt/java/bin/java, -Xmx160m, -Xms32m, "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", -Dkeystore.pkcs12.keyPbeIterationCount=1,
              -Dsun.net.inetaddr.ttl=3, "-Dlog4j2.configurationFile=/opt/kafka/config/log4j2.properties", -cp, "/opt/kafka/libs/*:/opt/tests/clients.jar",
              LoadClient, /load/load.properties, load, "50", /tmp/load.tsv]
    volumeMounts:
    - {name: load, mountPath: /load, readOnly: true}
    securityContext:
      allowPrivilegeEscalation: false
      capabilities: {drop: [ALL]}
