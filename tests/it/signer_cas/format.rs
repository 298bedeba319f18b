//! The format of a Secret, and what a write of the signer keeps.

use serde_json::json;

use crate::signer_cas::{
    ARGUMENTS, FORMER_SECRET, SECRET, TestCa, assert_refused, certificates, first_release, published,
};
use crate::support::signer_bench::SignerTestBench;
use crate::support::wait::wait_for;

#[test]
fn a_rotation_keeps_all_that_others_have_added() {
    let ca = TestCa::new("first");
    let mut bench = SignerTestBench::without_signer();
    let mut secret = ca.format_2_secret(SECRET);
    let owner =
        json!({"apiVersion": "a.test/v1", "kind": "Vault", "name": "v", "uid": "u", "blockOwnerDeletion": true});
    secret["metadata"]["ownerReferences"] = json!([owner]);
    secret["metadata"]["finalizers"] = json!(["a.test/keep"]);
    secret["metadata"]["labels"]["a.test/team"] = json!("data");
    secret["metadata"]["annotations"]["kraftlet.dev/newer"] = json!("x");
    secret["metadata"]["annotations"]["kraftlet.dev/rotate"] = json!("now");
    secret["data"]["newer.crl"] = json!("eA==");
    bench.objects.put(SECRET, secret.clone());
    bench.start_signer("one", ARGUMENTS);
    assert_eq!(bench.fetch().unwrap().anchors().len(), 2);
    bench.objects.edit(SECRET, |secret| {
        secret["metadata"]["annotations"]["kraftlet.dev/next-trusted-since"] = json!("2000-01-01T00:00:00Z");
    });
    let rotated =
        wait_for("the rotation", || bench.objects.get(SECRET).filter(|one| one["data"]["old.crt"].is_string()));
    for field in [
        "/metadata/ownerReferences",
        "/metadata/finalizers",
        "/metadata/labels",
        "/metadata/annotations/kraftlet.dev~1newer",
        "/metadata/annotations/kraftlet.dev~1ca",
        "/data/newer.crl",
        "/type",
    ] {
        assert_eq!(rotated.pointer(field), Some(secret.pointer(field).unwrap()), "{field}");
    }
    assert_eq!(rotated["metadata"]["annotations"]["kraftlet.dev/ca-format"], "2");
}

#[test]
fn a_newer_format_is_neither_used_nor_written() {
    for path in [SECRET, FORMER_SECRET] {
        let ca = TestCa::new("first");
        let mut bench = first_release(&ca, &TestCa::new("serving"));
        let mut secret = ca.format_2_secret(path);
        secret["metadata"]["annotations"]["kraftlet.dev/ca-format"] = json!("3");
        secret["metadata"]["annotations"]["kraftlet.dev/rotate"] = json!("now");
        bench.objects.put(path, secret);
        let before = [SECRET, FORMER_SECRET].map(|path| bench.objects.get(path));
        bench.start_signer("one", ARGUMENTS);
        let error = assert_refused(&bench, "CaSecretFormatUnsupported");
        assert!(error.contains("has the format \"3\""), "{error}");
        assert_eq!([SECRET, FORMER_SECRET].map(|path| bench.objects.get(path)), before);
        assert_eq!(published(&bench), ca.certificate);
    }
}

/// The manifests of 3f19185 with a new image have no `--ca-namespace`.
#[test]
fn format_1_is_converted_in_its_place() {
    let ca = TestCa::new("first");
    let mut bench = first_release(&ca, &TestCa::new("serving"));
    bench.start_signer("one", &[]);
    assert_eq!(bench.fetch().unwrap().anchors(), certificates(&ca.certificate));
    let annotations = &bench.objects.get(FORMER_SECRET).unwrap()["metadata"]["annotations"];
    assert_eq!([&annotations["kraftlet.dev/ca"], &annotations["kraftlet.dev/ca-format"]], ["prod.events", "2"]);
}
