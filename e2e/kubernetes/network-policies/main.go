// Command network-policies runs kube-router's controller of NetworkPolicies on one machine, for the tests on Kubernetes.
//
// It takes the flags of kube-router, and has only the iptables mode. That program also links a router and a proxy, which
// would lengthen the build.
package main

import (
	"log"
	"sync"

	"github.com/cloudnativelabs/kube-router/v2/pkg/controllers/netpol"
	"github.com/cloudnativelabs/kube-router/v2/pkg/healthcheck"
	"github.com/cloudnativelabs/kube-router/v2/pkg/options"
	"github.com/cloudnativelabs/kube-router/v2/pkg/svcip"
	"github.com/spf13/pflag"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"
)

func main() {
	config := options.NewKubeRouterConfig()
	config.AddFlags(pflag.CommandLine)
	pflag.Parse()
	client := kubernetes.NewForConfigOrDie(must(clientcmd.BuildConfigFromFlags("", config.Kubeconfig)))

	factory := informers.NewSharedInformerFactory(client, 0)
	watched := watchedKinds{
		pods:       factory.Core().V1().Pods().Informer(),
		namespaces: factory.Core().V1().Namespaces().Informer(),
		policies:   factory.Networking().V1().NetworkPolicies().Informer(),
	}
	never := make(chan struct{})
	factory.Start(never)
	factory.WaitForCacheSync(never)

	tables, sets, err := netpol.NewIPTablesHandlers(config)
	if err != nil {
		log.Fatal(err)
	}
	serviceRanges := must(svcip.NewValidator(svcip.Config{
		ClusterIPCIDRs:    config.ClusterIPCIDRs,
		ExternalIPCIDRs:   config.ExternalIPCIDRs,
		LoadBalancerCIDRs: config.LoadBalancerCIDRs,
		EnableIPv4:        config.EnableIPv4,
		EnableIPv6:        config.EnableIPv6,
	}))
	// The first nil selects the machine's real network interfaces. The second stands for the handlers of nftables.
	controller := must(netpol.NewNetworkPolicyController(client, config, watched, &sync.Mutex{}, nil, tables, sets, serviceRanges, nil))

	// The controller blocks until each of its heartbeats is read.
	heartbeats := make(chan *healthcheck.ControllerHeartbeat)
	go func() {
		for range heartbeats {
		}
	}()
	var running sync.WaitGroup
	running.Add(1)
	controller.Run(heartbeats, never, &running)
}

// Implements netpol.Informers.
type watchedKinds struct {
	pods, namespaces, policies cache.SharedIndexInformer
}

func (watched watchedKinds) Pods() cache.SharedIndexInformer            { return watched.pods }
func (watched watchedKinds) Namespaces() cache.SharedIndexInformer      { return watched.namespaces }
func (watched watchedKinds) NetworkPolicies() cache.SharedIndexInformer { return watched.policies }

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
