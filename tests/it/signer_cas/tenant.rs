//! A cluster that has the names of an earlier one.

use serde_json::json;

use crate::signer_cas::{ARGUMENTS, SECRET, certificates, published};
use crate::support::signer_bench::{CONFIG_MAP, SETTINGS, SignerTestBench, TRUST};

const FIRST_ID: &str = "Xk3vXo2uTwq9ZQbn0eM1Jw";
const OTHER_ID: &str = "q0vKzSbHQm6oXGrJv8mYmA";

fn create_cluster(bench: &SignerTestBench, namespace_uid: &str, cluster_id: &str) {
    bench.objects.put("/api/v1/namespaces/prod", json!({"metadata": {"name": "prod", "uid": namespace_uid}}));
    bench.objects.edit(CONFIG_MAP, |map| map["data"]["cluster.yaml"] = json!(SETTINGS.replace(FIRST_ID, cluster_id)));
}

#[test]
fn only_another_cluster_in_another_namespace_gets_another_ca() {
    for (namespace_uid, cluster_id, keeps_ca) in
        [("n-2", FIRST_ID, true), ("n-1", OTHER_ID, true), ("n-2", OTHER_ID, false)]
    {
        let mut bench = SignerTestBench::without_signer();
        create_cluster(&bench, "n-1", FIRST_ID);
        bench.start_signer("one", ARGUMENTS);
        let first = bench.fetch().unwrap();
        let first_secret = bench.objects.get(SECRET).unwrap();
        bench.objects.remove(TRUST);
        create_cluster(&bench, namespace_uid, cluster_id);
        let second = bench.fetch().unwrap();
        assert_eq!(second.anchors().contains(&first.anchors()[0]), keeps_ca, "{namespace_uid} {cluster_id}");
        if !keeps_ca {
            assert_eq!(certificates(&published(&bench)), second.anchors());
            assert_eq!(bench.objects.get(SECRET).unwrap()["data"]["former.key"], first_secret["data"]["tls.key"]);
        }
    }
}
