//! The objects of an installation, for a fake API server.

use std::time::{Duration, SystemTime};

use base64::prelude::{BASE64_STANDARD, Engine};
use jiff::Timestamp;
use kraftlet::pki::{CertificateAuthority, KeyAlgorithm, certificate_pem, generate_key, random_serial};
use serde_json::{Value, json};

use crate::support::fake_api_server::FakeApiObjects;

pub(crate) const MUTATING: &str = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations/kraftlet";

pub(crate) const WEBHOOK: &str = "/apis/apps/v1/namespaces/kraftlet-system/deployments/kraftlet-webhook";

pub(crate) const SIGNER: &str = "/apis/apps/v1/namespaces/kraftlet-system/deployments/kraftlet-signer";

pub(crate) const LEASE: &str = "/apis/coordination.k8s.io/v1/namespaces/kraftlet-system/leases/kraftlet-signer";

pub(crate) const SIGNER_CA: &str = "/api/v1/namespaces/kraftlet-system/configmaps/kraftlet-serving-ca";

pub(crate) const CONFIG_MAPS: &str = "/api/v1/namespaces/prod/configmaps";

pub(crate) const DAY: Duration = Duration::from_hours(24);

/// A CA that is valid for a day.
pub(crate) fn ca(created_at: SystemTime) -> String {
    let (key, serial) = (generate_key(KeyAlgorithm::default()).unwrap(), random_serial().unwrap());
    certificate_pem(CertificateAuthority::self_signed("ca", key, serial, DAY, created_at).unwrap().certificate())
}

pub(crate) fn configuration(ca: &str) -> Value {
    json!({"webhooks": [{"name": "pods.kraftlet.dev", "clientConfig": {"caBundle": BASE64_STANDARD.encode(ca)}}]})
}

pub(crate) fn lease(renewed_at: SystemTime) -> Value {
    json!({"spec": {"holderIdentity": "signer-a", "renewTime": Timestamp::try_from(renewed_at).unwrap().to_string()}})
}

/// Adds an installation that works.
pub(crate) fn install(objects: &FakeApiObjects) {
    let now = SystemTime::now();
    objects.put("/version", json!({"minor": "30+", "gitVersion": "v1.30.4-eks"}));
    objects.put(MUTATING, configuration(&ca(now)));
    for (path, name) in [(WEBHOOK, "webhook"), (SIGNER, "signer")] {
        let spec = json!({"replicas": 2, "template": {"spec": {"containers": [{"name": name, "image": "k:1"}]}}});
        objects.put(
            path,
            json!({"metadata": {"name": format!("kraftlet-{name}")}, "spec": spec, "status": {"availableReplicas": 2}}),
        );
    }
    objects.put(LEASE, lease(now));
    objects.put(SIGNER_CA, json!({"data": {"ca.crt": ca(now)}}));
    objects.set_refusal(CONFIG_MAPS, 422, "admission webhook \"settings\" denied the request: kraftlet: no name");
}
