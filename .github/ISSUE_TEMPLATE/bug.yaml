name: Bug report
description: Something does not work as documented
labels: [bug]
body:
  - type: markdown
    attributes:
      value: |
        Report a vulnerability as a security advisory of this repository, not here (docs/SECURITY.md).
        Remove passwords and private keys from everything that you paste.
  - type: textarea
    id: observed
    attributes:
      label: What happened, and what did you expect?
      description: Include the exact message, with its reason in brackets.
    validations:
      required: true
  - type: textarea
    id: steps
    attributes:
      label: Steps to reproduce
      description: The settings (`cluster.yaml`) and the commands. The smallest cluster that shows the problem is best.
    validations:
      required: true
  - type: textarea
    id: doctor
    attributes:
      label: Output of `kraftlet doctor`
      description: "In a pod: `kubectl exec POD -c kraftlet -- kraftlet doctor`. Or: `kubectl kraftlet doctor`."
      render: text
  - type: textarea
    id: log
    attributes:
      label: Log of kraftlet
      description: "`kubectl logs POD -c kraftlet`, and `-c kraftlet-init` if the pod does not start."
      render: text
  - type: input
    id: versions
    attributes:
      label: Versions
      description: kraftlet (`kraftlet --version`), Kafka and its image, Kubernetes
      placeholder: kraftlet 0.11.0, apache/kafka:4.4.0, Kubernetes 1.37.2
    validations:
      required: true
