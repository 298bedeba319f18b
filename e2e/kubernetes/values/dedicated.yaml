# The pools of the chart's example, with the common memory and storage.
pools:
- {name: controller, roles: [controller], nodeIds: {first: 1000}}
- {name: broker, roles: [broker]}
