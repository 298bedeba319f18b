// Command argo-sync applies the manifests on its standard input with Argo CD's gitops-engine, for the tests on Kubernetes.
//
// It runs one sync operation with pruning, or deletes the objects of the Application. The engine decides the order, the
// waves and the health. This program stands in for Argo CD's application controller: it has no sources, no retries, no
// pause between waves and no health checks in Lua.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"time"

	"github.com/argoproj/argo-cd/gitops-engine/v3/pkg/health"
	"github.com/argoproj/argo-cd/gitops-engine/v3/pkg/sync"
	"github.com/argoproj/argo-cd/gitops-engine/v3/pkg/sync/common"
	"github.com/argoproj/argo-cd/gitops-engine/v3/pkg/utils/kube"
	"github.com/argoproj/argo-cd/gitops-engine/v3/pkg/utils/tracing"
	"github.com/go-logr/logr"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

var (
	namespace     = flag.String("namespace", "default", "the destination of the Application, and also its name")
	timeout       = flag.Duration("timeout", time.Minute, "how long to wait for healthy objects and for deletions")
	assumeHealthy = flag.Bool("assume-healthy", false, "take every object as healthy")
	deletes       = flag.Bool("delete", false, "delete the Application with its objects")
)

var kubectl = &kube.KubectlCmd{Log: logr.Discard(), Tracer: tracing.NopTracer{}}

// The pause before the objects are read again, if the last step has changed nothing.
const pollInterval = 250 * time.Millisecond

func main() {
	flag.Parse()
	log.SetFlags(0)
	rest.SetDefaultWarningHandler(rest.NewWarningWriter(os.Stderr, rest.WarningWriterOptions{Deduplicate: true}))

	config := must(clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG")))
	// A negative rate turns the client's throttling off.
	config.QPS = -1
	deadline := time.Now().Add(*timeout)
	app := findApplication(config, *namespace)
	if *deletes {
		app.delete(deadline)
		return
	}
	app.setTargets(must(kube.SplitYAML(must(io.ReadAll(os.Stdin)))))

	state := operation{phase: common.OperationRunning, startedAt: metav1.Now()}
	for !state.phase.Completed() && time.Now().Before(deadline) {
		former := state.message
		state.advance(app)
		if state.message == former {
			time.Sleep(pollInterval)
		}
	}
	for _, result := range state.results {
		fmt.Printf("%s/%s %s: %s\n", result.ResourceKey.Kind, result.ResourceKey.Name, result.Status, result.Message)
	}
	if !state.phase.Successful() {
		log.Fatalf("%s: %s", state.phase, state.message)
	}
}

// What Argo CD keeps in status.operationState of an Application.
type operation struct {
	phase     common.OperationPhase
	message   string
	results   []common.ResourceSyncResult
	startedAt metav1.Time
}

// Runs one step on the present objects, as SyncAppState in Argo CD's controller does.
func (state *operation) advance(app *application) {
	options := []sync.SyncOpt{
		sync.WithLogr(logr.Discard()),
		sync.WithPrune(true),
		// For each object, kubectl would parse megabytes of OpenAPI, and then leave the validation to the API server.
		sync.WithManifestValidation(false),
		sync.WithServerSideApplyManager("argocd-controller"),
		sync.WithInitialState(state.phase, state.message, state.results, state.startedAt),
	}
	if *assumeHealthy {
		options = append(options, sync.WithHealthOverride(alwaysHealthy{}))
	}
	pairs := sync.Reconcile(app.targets, app.liveObjects(), app.namespace, app)
	step, cleanUp, err := sync.NewSyncContext("", pairs, app.config, app.config, kubectl, app.namespace, options...)
	check(err)
	defer cleanUp()
	step.Sync(context.Background())
	state.phase, state.message, state.results = step.GetState()
}

type alwaysHealthy struct{}

func (alwaysHealthy) GetResourceHealth(*unstructured.Unstructured) (*health.HealthStatus, error) {
	return &health.HealthStatus{Status: health.HealthStatusHealthy}, nil
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
