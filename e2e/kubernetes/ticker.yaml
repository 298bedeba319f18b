# An application with librdkafka and no code for kraftlet. It produces its name and the time each second.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: NAME
spec:
  selector:
    matchLabels: {application: NAME}
  template:
    metadata:
      labels: {application: NAME}
      annotations: {kraftlet.dev/client: events}
    spec:
      serviceAccountName: ticker
      terminationGracePeriodSeconds: 2
      securityContext: {runAsNonRoot: true, runAsUser: 1000, seccompProfile: {type: RuntimeDefault}}
      containers:
      - name: kcat
        image: localhost/clients:1
        imagePullPolicy: Never
        securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
        command: [busybox, sh, -c]
        # kcat reads its input in blocks, so each line fills one.
        args:
        - |
          while busybox sleep 1; do printf 'NAME %-1100s\n' `busybox date +%s`; done |
            kcat -F /run/kraftlet-client/librdkafka.conf -P -E -t ticks
