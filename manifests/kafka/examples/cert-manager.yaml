# Each pod creates its key, and your Issuer `kafka` in the same namespace signs it.
settings:
  certificates:
    node:
      source:
        certManager:
          issuer: {name: kafka}
