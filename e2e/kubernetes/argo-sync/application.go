package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"maps"
	"slices"
	"time"

	"github.com/argoproj/argo-cd/gitops-engine/v3/pkg/sync/common"
	"github.com/argoproj/argo-cd/gitops-engine/v3/pkg/sync/resource"
	"github.com/argoproj/argo-cd/gitops-engine/v3/pkg/sync/syncwaves"
	"github.com/argoproj/argo-cd/gitops-engine/v3/pkg/utils/kube"
	"k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"
)

// Argo CD 3 marks the objects of an Application with this annotation.
const trackingAnnotation = "argocd.argoproj.io/tracking-id"

// The objects of an Application: those in its manifests, and those in the cluster that have its annotation.
type application struct {
	namespace string
	config    *rest.Config
	kinds     map[schema.GroupKind]kube.APIResourceInfo
	keys      map[kube.ResourceKey]bool
	targets   []*unstructured.Unstructured
}

// Searches all kinds in all namespaces for the annotation.
func findApplication(config *rest.Config, namespace string) *application {
	app := &application{
		namespace: namespace,
		config:    config,
		kinds:     map[schema.GroupKind]kube.APIResourceInfo{},
		keys:      map[kube.ResourceKey]bool{},
	}
	// The warnings about deprecated kinds have nothing to do with the manifests.
	quiet := rest.CopyConfig(config)
	quiet.WarningHandler = rest.NoWarnings{}
	client := must(metadata.NewForConfig(quiet))
	for _, kind := range must(kubectl.GetAPIResources(config, true, app)) {
		app.kinds[kind.GroupKind] = kind
		list := must(client.Resource(kind.GroupVersionResource).List(context.Background(), metav1.ListOptions{ResourceVersion: "0"}))
		for _, item := range list.Items {
			key := kube.NewResourceKey(kind.GroupKind.Group, kind.GroupKind.Kind, item.Namespace, item.Name)
			if item.Annotations[trackingAnnotation] == app.trackingID(key) {
				app.keys[key] = true
			}
		}
	}
	return app
}

func (app *application) setTargets(targets []*unstructured.Unstructured) {
	app.targets = targets
	for _, target := range targets {
		if must(app.IsNamespaced(target.GroupVersionKind().GroupKind())) {
			target.SetNamespace(cmp.Or(target.GetNamespace(), app.namespace))
		}
		key := kube.GetResourceKey(target)
		app.keys[key] = true
		annotations := map[string]string{trackingAnnotation: app.trackingID(key)}
		maps.Copy(annotations, target.GetAnnotations())
		target.SetAnnotations(annotations)
	}
}

// The id names the object too, so that an object with a copy of the annotation does not belong to the Application.
func (app *application) trackingID(key kube.ResourceKey) string {
	return fmt.Sprintf("%s:%s/%s:%s/%s", app.namespace, key.Group, key.Kind, cmp.Or(key.Namespace, app.namespace), key.Name)
}

func (app *application) liveObjects() map[kube.ResourceKey]*unstructured.Unstructured {
	client := must(dynamic.NewForConfig(app.config))
	live := map[kube.ResourceKey]*unstructured.Unstructured{}
	for key := range app.keys {
		objects := client.Resource(app.kinds[key.GroupKind()].GroupVersionResource).Namespace(key.Namespace)
		object, err := objects.Get(context.Background(), key.Name, metav1.GetOptions{})
		if !errors.IsNotFound(err) {
			live[key] = must(object, err)
		}
	}
	return live
}

// Follows finalizeApplicationDeletion in Argo CD's controller, which is not a part of the engine: the highest wave goes
// first, and the next one when its objects and their dependents are gone.
func (app *application) delete(deadline time.Time) {
	for {
		remaining := slices.DeleteFunc(slices.Collect(maps.Values(app.liveObjects())), isKept)
		if len(remaining) == 0 {
			return
		}
		highest := slices.MaxFunc(remaining, func(a, b *unstructured.Unstructured) int {
			return cmp.Compare(syncwaves.Wave(a), syncwaves.Wave(b))
		})
		if time.Now().After(deadline) {
			log.Fatalf("%s/%s still exists", highest.GetKind(), highest.GetName())
		}
		for _, object := range remaining {
			if syncwaves.Wave(object) == syncwaves.Wave(highest) && object.GetDeletionTimestamp() == nil {
				app.deleteObject(object)
			}
		}
		time.Sleep(pollInterval)
	}
}

// The engine's default for the propagation is Foreground.
func (app *application) deleteObject(object *unstructured.Unstructured) {
	kind := object.GroupVersionKind()
	err := kubectl.DeleteResource(context.Background(), app.config, kind, object.GetName(), object.GetNamespace(), metav1.DeleteOptions{})
	if !errors.IsNotFound(err) {
		check(err)
	}
	fmt.Printf("%s/%s deleted\n", kind.Kind, object.GetName())
}

func isKept(object *unstructured.Unstructured) bool {
	return resource.HasAnnotationOption(object, common.AnnotationSyncOptions, "Delete=false") ||
		resource.HasAnnotationOption(object, "helm.sh/resource-policy", "keep")
}

// IsNamespaced implements kube.ResourceInfoProvider.
func (app *application) IsNamespaced(kind schema.GroupKind) (bool, error) {
	info, isKnown := app.kinds[kind]
	if !isKnown {
		return false, fmt.Errorf("the API server has no kind %s", kind)
	}
	return info.Meta.Namespaced, nil
}

// IsExcludedResource implements kube.ResourceFilter. Argo CD does not watch Events either.
func (*application) IsExcludedResource(_, kind, _ string) bool {
	return kind == "Event"
}

// GetLabelSelector implements kube.ResourceFilter. The empty selector matches all objects.
func (*application) GetLabelSelector(_, _, _ string) string {
	return ""
}
