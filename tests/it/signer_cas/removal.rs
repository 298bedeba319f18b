//! `kubectl kraftlet remove` beside a running signer.

use crate::signer_cas::{SECRET, published, running_cluster, wait_until_none_is_lost};
use crate::support::fake_kubectl_proxy::FakeCluster;
use crate::support::plugin::{PROXY_SCRIPT, run_plugin};
use crate::support::signer_bench::{BUNDLE, CONFIG_MAP, POD};
use crate::support::wait::wait_for;

#[test]
fn removed_ca_does_not_return_for_the_same_name() {
    let (bench, first) = running_cluster();
    let anchors = published(&bench);
    let installed = [POD, CONFIG_MAP].map(|path| (path, bench.objects.get(path).unwrap()));
    installed.iter().for_each(|(path, _)| bench.objects.remove(path));
    let proxied = FakeCluster { objects: bench.objects.clone(), ..FakeCluster::default() };
    let (code, _, failed) = run_plugin(&proxied, PROXY_SCRIPT, "remove events --confirm");
    assert_eq!(code, 0, "{failed}");
    wait_until_none_is_lost(&bench);
    assert_eq!([SECRET, BUNDLE].map(|path| bench.objects.get(path)), [None, None]);
    installed.into_iter().for_each(|(path, object)| bench.objects.put(path, object));
    // The signer learns of the deletion by its watch.
    let removed = first.anchors()[0].fingerprint();
    wait_for("a new CA", || match bench.fetch() {
        Err(refusal) if refusal.contains("RequestLimitExceeded") => None,
        fetched => (fetched.unwrap().anchors()[0].fingerprint() != removed).then_some(()),
    });
    assert!(!published(&bench).contains(&anchors));
}
