# A CA that cert-manager creates and renews itself. By default, each renewal gives it a new key under the same subject.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: self-signed}
spec: {selfSigned: {}}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: company-ca}
spec:
  isCA: true
  commonName: company-ca
  secretName: company-ca
  issuerRef: {name: self-signed}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: kafka}
spec: {ca: {secretName: company-ca}}
