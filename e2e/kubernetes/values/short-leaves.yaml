# Each node renews its leaf after about a minute and a half.
settings:
  certificates:
    node: {lifetime: 4m, renewBeforePercentage: 60}
