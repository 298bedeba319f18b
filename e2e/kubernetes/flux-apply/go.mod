module flux-apply

go 1.26.0

require github.com/fluxcd/pkg/ssa v0.87.0
