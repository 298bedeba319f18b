// Command flux-apply applies the manifests on its standard input with Flux's package ssa, for the tests on Kubernetes.
//
// It makes the calls of one reconciliation of kustomize-controller: ApplyAllStaged, and then DeleteAll for the objects
// that only the former manifests have. It has no sources, no schedule and no health checks.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"slices"

	"github.com/fluxcd/cli-utils/pkg/kstatus/polling"
	"github.com/fluxcd/pkg/ssa"
	"github.com/fluxcd/pkg/ssa/normalize"
	"github.com/fluxcd/pkg/ssa/utils"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

func main() {
	force := flag.Bool("force", false, "as spec.force of a Kustomization")
	former := flag.String("former", os.DevNull, "the file with the manifests that were applied last")
	flag.Parse()
	log.SetFlags(0)

	config := must(clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG")))
	config.WarningHandler = rest.NewWarningWriter(os.Stderr, rest.WarningWriterOptions{Deduplicate: true})
	// A negative rate turns the client's throttling off.
	config.QPS = -1
	kubernetes := must(client.New(config, client.Options{}))
	poller := polling.NewStatusPoller(kubernetes, kubernetes.RESTMapper(), polling.Options{})
	owner := ssa.Owner{Field: "kustomize-controller", Group: "kustomize.toolkit.fluxcd.io"}
	manager := ssa.NewResourceManager(kubernetes, poller, owner)

	objects := must(utils.ReadObjects(os.Stdin))
	if err := normalize.UnstructuredList(objects); err != nil {
		log.Fatal(err)
	}
	options := ssa.DefaultApplyOptions()
	options.Force = *force
	fmt.Println(must(manager.ApplyAllStaged(context.Background(), objects, options)))

	stale := slices.DeleteFunc(must(utils.ReadObjects(must(os.Open(*former)))), func(old *unstructured.Unstructured) bool {
		return slices.ContainsFunc(objects, func(object *unstructured.Unstructured) bool {
			return utils.FmtUnstructured(object) == utils.FmtUnstructured(old)
		})
	})
	deletion := ssa.DefaultDeleteOptions()
	deletion.Exclusions = map[string]string{owner.Group + "/prune": "disabled"}
	fmt.Println(must(manager.DeleteAll(context.Background(), stale, deletion)))
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
