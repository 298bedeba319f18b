//! What the signer may do about a CA that is not in its Secret.
//!
//! A new CA would lock out every client that trusts the published one. So the signer creates one only for a cluster
//! without published trust anchors, or on a person's order.
//!
//! | Secret | trust anchors | Secret in the former namespace | result |
//! |---|---|---|---|
//! | none | none | none | a new CA, or `CaLost` if the cluster has run |
//! | none | none | a CA | it is copied |
//! | none | published | has all of them, and was not copied before | it is copied |
//! | none | published | any other, or none | `CaLost` |
//! | an order | those that it names, or none | | a new CA |
//! | an order | others | | `CaOrderMismatch` |
//! | a CA, not yet converted | only others | has all of them | `CaSecretConflict` |
//! | a CA, not yet converted | only others, from an earlier installation | cannot be read | `CaSecretConflict` |
//!
//! An order is a Secret in the place of the lost one, with `replace-ca` as its only key. So it needs the permission
//! to write CAs, it ends with the write of a new or a restored CA, and a copy of it does not fit the next CA.

use crate::base::{Reason, ReportedError};
use crate::signer::refusal::{RefusalKind, SignerRefusal};
use crate::signer::trust::PublishedTrust;
use crate::state;
use crate::state::{CaOwner, CaSecret, IssuingCa, ORDER_KEY};

const RESTORE_GUIDE: &str = "docs/how-to/back-up-and-restore.md";

const MIGRATION_ADVICE: &str = "set `migrateCas: true` in kraftlet's chart";

/// Prefixes of the labels and annotations with which kubectl, Helm, Argo CD and Flux mark their objects. Such a tool
/// could prune a copy that has them, because the copy is not in its manifests.
const DEPLOYMENT_TOOL_PREFIXES: [&str; 8] = [
    "app.kubernetes.io/instance",
    "app.kubernetes.io/managed-by",
    "applyset.kubernetes.io/",
    "argocd.argoproj.io/",
    "helm.toolkit.fluxcd.io/",
    "kubectl.kubernetes.io/",
    "kustomize.toolkit.fluxcd.io/",
    "meta.helm.sh/",
];

/// Refuses an order for other trust anchors than the published ones.
pub(crate) fn check_order(order: &CaSecret, published: Option<&PublishedTrust>) -> Result<(), SignerRefusal> {
    order.check_format().map_err(SignerRefusal::unusable_ca)?;
    let Some(published) = published else { return Ok(()) };
    let digest = published.digest().to_string();
    if order.replacement_order() == Some(digest.as_bytes()) {
        return Ok(());
    }
    let message = format!(
        "Secret {}/{} requests a new CA, but its key {ORDER_KEY} is not {digest}, the SHA-256 of the published trust \
         anchors; restore the CA, or request a new CA again: {RESTORE_GUIDE}",
        order.metadata.namespace, order.metadata.name
    );
    Err(SignerRefusal::new(RefusalKind::Misconfigured, Reason::CaOrderMismatch, message))
}

/// Returns the `former` Secret if it has the published CA, which has no Secret in `namespace`.
pub(crate) fn check_migration(
    namespace: &str,
    owner: &CaOwner,
    former: Option<CaSecret>,
    published: &PublishedTrust,
) -> Result<CaSecret, SignerRefusal> {
    let mut found = format!("Secret {namespace}/{owner} does not exist, but its trust anchors are still published");
    if let Some(former) = former {
        let (_, issuer) = migrated(namespace, former.clone())?;
        if published.is_covered_by(&issuer.anchors) {
            return Ok(former);
        }
        found += &format!(", and the Secret in {} does not have all of them", former.metadata.namespace);
    } else if !published.is_from(namespace) {
        found += &format!(" (if the Secret is in kraftlet-system, {MIGRATION_ADVICE})");
    }
    Err(lost(namespace, owner, &found, &published.digest().to_string()))
}

/// For a cluster that has run, and has neither a Secret nor published trust anchors.
pub(crate) fn not_restored(namespace: &str, owner: &CaOwner) -> SignerRefusal {
    lost(namespace, owner, &format!("Secret {namespace}/{owner} does not exist, but the cluster has run before"), "new")
}

/// For a cluster that has run, and finds the CA of another one under its names.
pub(crate) fn place_taken(namespace: &str, owner: &CaOwner, present: &IssuingCa) -> SignerRefusal {
    let secret = format!("secret {owner} -n {namespace}");
    let message = format!(
        "the cluster has run before, but Secret {namespace}/{owner} has another cluster's CA; move that CA to a file, \
         then restore the right one: `(umask 077 && kubectl get {secret} -o yaml > ca-{}.yaml) && kubectl delete \
         {secret}` ({RESTORE_GUIDE})",
        present.ca.certificate().fingerprint().short()
    );
    SignerRefusal::new(RefusalKind::Misconfigured, Reason::CaLost, message)
}

/// `order` is the value that [`check_order`] accepts.
fn lost(namespace: &str, owner: &CaOwner, found: &str, order: &str) -> SignerRefusal {
    let message = format!(
        "{found}; restore it: `kubectl create -f kraftlet-cas.yaml` ({RESTORE_GUIDE}). Only without a backup, lock out \
         all clients with a new CA: `kubectl create secret generic {owner} -n {namespace} \
         --from-literal={ORDER_KEY}={order}`"
    );
    SignerRefusal::new(RefusalKind::Misconfigured, Reason::CaLost, message)
}

/// For a Secret in `namespace` whose CA is not published: refuses if the `former` Secret has the published one. An
/// upgrade that created a second CA and was rolled back leaves both.
pub(crate) fn check_conflict(
    namespace: &str,
    former: CaSecret,
    published: &PublishedTrust,
) -> Result<(), SignerRefusal> {
    let message = format!(
        "Secret {namespace}/{name} does not have the published CA, but Secret {}/{name} has it; delete the Secret of \
         the CA that is not in use: {RESTORE_GUIDE}",
        former.metadata.namespace,
        name = former.metadata.name
    );
    if migrated(namespace, former).is_ok_and(|(_, issuer)| published.is_covered_by(&issuer.anchors)) {
        return Err(SignerRefusal::new(RefusalKind::Misconfigured, Reason::CaSecretConflict, message));
    }
    Ok(())
}

/// [`check_conflict`] for a signer that cannot read the former Secret. Anchors that were published from `namespace` are
/// not from that Secret.
pub(crate) fn check_possible_conflict(
    namespace: &str,
    owner: &CaOwner,
    published: &PublishedTrust,
) -> Result<(), SignerRefusal> {
    if published.is_from(namespace) {
        return Ok(());
    }
    let message = format!(
        "Secret {namespace}/{owner} does not have the published CA, which may be in kraftlet-system: \
         {MIGRATION_ADVICE}, or replace the Secret with one that has the published CA ({RESTORE_GUIDE})"
    );
    Err(SignerRefusal::new(RefusalKind::Misconfigured, Reason::CaSecretConflict, message))
}

/// The copy of a `former` Secret for `namespace`, in the current format, and its CA.
///
/// The copy has no owners and no finalizers: Kubernetes deletes an object whose owner is in another namespace.
pub(crate) fn migrated(namespace: &str, former: CaSecret) -> Result<(CaSecret, IssuingCa), SignerRefusal> {
    let unusable = |error| {
        let message = format!("the CA in the namespace {} cannot be copied", former.metadata.namespace);
        SignerRefusal::unusable_ca(ReportedError::context(error, message))
    };
    former.check_format().map_err(unusable)?;
    let copy = CaSecret::empty(namespace, &former.metadata.name).with_all_of(&former);
    let copy = copy.without_marks(&DEPLOYMENT_TOOL_PREFIXES).in_current_format();
    let issuer = state::parse_ca_secret(&copy).map_err(unusable)?;
    Ok((copy, issuer))
}
