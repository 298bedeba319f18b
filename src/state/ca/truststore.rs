//! The CAs in the truststore that clients copy.
//!
//! OpenSSL prefers a trusted CA to the one that the server sends. So a copy with an intermediate CA fails when that
//! certificate expires, also if it was renewed with the same key. The file therefore omits each CA that the nodes send
//! with their leaves, if it has the root of that CA.

use std::slice;
use std::time::SystemTime;

use crate::pki;
use crate::pki::Certificate;
use crate::state::ca::issuing_ca::IssuingCa;
use crate::state::ca::node_names::NodeNames;
use crate::state::ca::secret::{CaList, CaSecret};
use crate::state::ca::trial::{CaDefect, stored_next, try_ca};

/// The CAs between the leaves of some issuers and their roots.
#[derive(Debug, Default)]
struct IntermediateCas {
    /// Clients get these in the handshake.
    sent: Vec<Certificate>,
    /// Clients need these in their truststore, even if the leaves of another issuer come with them.
    needed: Vec<Certificate>,
}

/// The truststore for the leaves of the current, the next and the old CAs.
pub(crate) fn client_truststore(secret: &CaSecret, current: &IssuingCa, now: SystemTime) -> Vec<Certificate> {
    let names = NodeNames::recorded_in(secret);
    let mut intermediates = IntermediateCas::of_old_cas(secret);
    intermediates.add(current, &names, now);
    if let Some(state) = current.replacement_state.filter(|state| state.next.is_some())
        && let Ok(next) = stored_next(secret, &state, now)
    {
        intermediates.add(&next, &names, now);
    }
    intermediates.truststore(current)
}

/// The truststore at the end of a rotation to this CA.
pub(super) fn final_truststore(input: &IssuingCa, names: &NodeNames, now: SystemTime) -> Vec<Certificate> {
    let mut intermediates = IntermediateCas::default();
    intermediates.add(input, names, now);
    intermediates.truststore(input)
}

/// Whether clients of the present CA can verify the input. Some have only the roots of the file, also where it has the issuer.
pub(super) fn clients_trust(secret: &CaSecret, present: &IssuingCa, input: &IssuingCa, now: SystemTime) -> bool {
    let truststore = client_truststore(secret, present, now);
    let roots = roots(&truststore);
    let has_root = |issuer: &IssuingCa| pki::is_anchored(issuer.ca.certificate(), &issuer.known_cas(), &roots);
    pki::finds_anchor(input.ca.certificate(), &input.intermediates, &truststore)
        && (has_root(input) || !has_root(present))
}

/// To be called before the next CA signs, because a copy then loses the chain of the current one.
pub(super) fn record_chain(copy: &mut CaSecret, current: &IssuingCa, now: SystemTime) {
    let mut intermediates = IntermediateCas::of_old_cas(copy);
    intermediates.add(current, &NodeNames::recorded_in(copy), now);

    let still_trusted =
        |cas: &[Certificate]| Vec::from_iter(trusted(current).into_iter().filter(|ca| cas.contains(ca)));
    copy.set_old_chains(&still_trusted(&intermediates.sent), &still_trusted(&intermediates.needed));
}

impl IntermediateCas {
    /// A stored Secret may have no record. Its old CAs then stay in the truststore until the rotation is complete.
    fn of_old_cas(secret: &CaSecret) -> Self {
        match (secret.certificates(CaList::OldSent), secret.certificates(CaList::OldNeeded)) {
            (Ok(sent), Ok(needed)) => Self { sent, needed },
            _ => Self::default(),
        }
    }

    fn add(&mut self, issuer: &IssuingCa, names: &NodeNames, now: SystemTime) {
        let ca = issuer.ca.certificate();
        if ca.is_self_issued() {
            return;
        }

        // Java accepts the leaves of a trusted issuer, whatever is wrong above it, and ignores its constraints.
        let fails_in_older_java = issuer.intermediates.iter().any(pki::has_constraint_with_leading_dot);
        if fails_in_older_java || matches!(try_ca(issuer, names, now), Err(CaDefect::ForClients(_))) {
            self.needed.push(ca.clone());
            return;
        }

        let trusted = trusted(issuer);
        self.sent.extend_from_slice(&issuer.intermediates);
        if !issuer.is_anchored_in(&roots(&trusted)) {
            let above = pki::issuers_above(ca, &issuer.intermediates, &trusted).into_iter();
            self.needed.extend(above.filter(|ca| !ca.is_self_issued() && !issuer.intermediates.contains(ca)).cloned());
        }
    }

    fn truststore(&self, issuer: &IssuingCa) -> Vec<Certificate> {
        let all = trusted(issuer);
        let roots = roots(&all);
        let has_root = |ca: &Certificate| pki::is_anchored(ca, &pki::with_roots(slice::from_ref(ca), &all), &roots);
        // The user may have renewed a CA only in the chain. A root stays beside its cross-certificate.
        let is_sent = |ca: &Certificate| !ca.is_self_issued() && self.sent.iter().any(|sent| sent.is_same_ca(ca));
        let is_omitted = |ca: &Certificate| is_sent(ca) && !self.needed.contains(ca) && has_root(ca);

        // Above a trusted CA, OpenSSL ignores what the server has sent.
        let kept = Vec::from_iter(all.iter().filter(|ca| !is_omitted(ca)).cloned());
        pki::with_roots(&kept, &all)
    }
}

fn trusted(issuer: &IssuingCa) -> Vec<Certificate> {
    [issuer.anchors.as_slice(), &issuer.roots].concat()
}

fn roots(cas: &[Certificate]) -> Vec<Certificate> {
    cas.iter().filter(|ca| pki::is_root(ca)).cloned().collect()
}
