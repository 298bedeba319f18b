# Topics and ACLs by team. Helm merges maps, so each team can have a values file of its own: docs/deploy-from-git.md.
teams:
  shop:
    topics:
    - {name: shop.orders, partitions: 6}
    allow:
    - {namespace: shop, serviceAccount: checkout, produce: [shop.orders], createTopics: false}
  search:
    topics:
    - {name: search.queries, partitions: 3}
    allow:
    - {namespace: search, serviceAccount: indexer, consume: [shop.orders, search.queries], groups: [search-*], deleteGroups: true}
