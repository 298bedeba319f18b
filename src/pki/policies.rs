//! The certificate policies of a path (RFC 5280, 6.1), for a verifier that asks for no particular policy.
//!
//! Such a verifier only needs to know whether the policy tree is empty. So instead of the tree, which can grow
//! exponentially, there is the set of policies that its last level expects.

use std::collections::BTreeSet;

use x509_parser::extensions::{ParsedExtension, PolicyInformation};
use x509_parser::oid_registry::OID_X509_EXT_CERTIFICATE_POLICIES;
use x509_parser::prelude::X509Certificate;

use crate::pki::certificate::Certificate;

const ANY_POLICY: &str = "2.5.29.32.0";

/// The counters are the numbers of further certificates before a rule applies.
struct PolicyState {
    expected: BTreeSet<String>,
    until_policy_required: u32,
    until_mapping_inhibited: u32,
    until_any_inhibited: u32,
}

/// `path` begins with the leaf, and does not have the trust anchor. The error is a message.
pub(crate) fn check_policies(path: &[&Certificate]) -> Result<(), String> {
    let mut state = PolicyState {
        expected: BTreeSet::from([ANY_POLICY.to_owned()]),
        until_policy_required: u32::MAX,
        until_mapping_inhibited: u32::MAX,
        until_any_inhibited: u32::MAX,
    };
    for (index, certificate) in path.iter().enumerate().rev() {
        let subject = certificate.subject();
        state.add(certificate, index == 0).map_err(|defect| format!("certificate {subject:?} {defect}"))?;
    }
    Ok(())
}

impl PolicyState {
    fn add(&mut self, certificate: &Certificate, is_leaf: bool) -> Result<(), &'static str> {
        let x509 = certificate.parsed();
        let malformed = |_| "has a malformed policy extension";
        let constraints = x509.policy_constraints().map_err(malformed)?.map(|extension| extension.value);
        let require_after = constraints.and_then(|constraints| constraints.require_explicit_policy);
        let is_counted = is_leaf || !certificate.is_self_issued();
        self.intersect(&x509, self.until_any_inhibited > 0 || !is_counted)?;
        let is_required =
            self.until_policy_required == 0 || is_leaf && (self.until_policy_required == 1 || require_after == Some(0));
        if is_required && self.expected.is_empty() {
            return Err("has none of the certificate policies that the policy constraints of its chain require");
        }
        if let Some(extension) = x509.policy_mappings().map_err(malformed)? {
            let pairs = extension.value.mappings.iter();
            let pairs =
                pairs.map(|one| (one.issuer_domain_policy.to_id_string(), one.subject_domain_policy.to_id_string()));
            self.map(&pairs.collect::<Vec<_>>())?;
        }
        let inhibit_mapping_after = constraints.and_then(|constraints| constraints.inhibit_policy_mapping);
        let inhibit_any_after =
            x509.inhibit_anypolicy().map_err(malformed)?.map(|extension| extension.value.skip_certs);
        for (counter, limit) in [
            (&mut self.until_policy_required, require_after),
            (&mut self.until_mapping_inhibited, inhibit_mapping_after),
            (&mut self.until_any_inhibited, inhibit_any_after),
        ] {
            *counter = counter.saturating_sub(u32::from(is_counted)).min(limit.unwrap_or(u32::MAX));
        }
        Ok(())
    }

    /// Keeps the expected policies that the certificate has.
    fn intersect(&mut self, x509: &X509Certificate<'_>, allows_any: bool) -> Result<(), &'static str> {
        let (policies, is_critical) = policies_of(x509);
        let mut valid = BTreeSet::new();
        for policy in policies {
            let id = policy.policy_id.to_id_string();
            if id == ANY_POLICY {
                if allows_any {
                    valid.extend(self.expected.iter().cloned());
                }
            } else if is_critical && policy.policy_qualifiers.is_some() && !self.expected.is_empty() {
                // The default of `PKIXParameters.getPolicyQualifiersRejected`.
                return Err("has a critical certificate policy with a qualifier (CPS or notice), which Java rejects");
            } else if self.expects(&id) {
                valid.insert(id);
            }
        }
        self.expected = valid;
        Ok(())
    }

    /// Each pair is a policy of the issuer, and the one that stands for it below this CA.
    fn map(&mut self, pairs: &[(String, String)]) -> Result<(), &'static str> {
        if pairs.iter().any(|(from, to)| from == ANY_POLICY || to == ANY_POLICY) {
            return Err("has a policy mapping with anyPolicy");
        }
        let mapped: Vec<String> =
            pairs.iter().filter(|(from, _)| self.expects(from)).map(|(_, to)| to.clone()).collect();
        for (from, _) in pairs {
            self.expected.remove(from);
        }
        if self.until_mapping_inhibited > 0 {
            self.expected.extend(mapped);
        }
        Ok(())
    }

    fn expects(&self, policy: &str) -> bool {
        self.expected.contains(policy) || self.expected.contains(ANY_POLICY)
    }
}

/// The policies, and whether their extension is critical. A malformed one has no policies.
fn policies_of<'a>(x509: &'a X509Certificate<'a>) -> (&'a [PolicyInformation<'a>], bool) {
    let extension = x509.iter_extensions().find(|extension| extension.oid == OID_X509_EXT_CERTIFICATE_POLICIES);
    match extension.map(|extension| (extension.parsed_extension(), extension.critical)) {
        Some((ParsedExtension::CertificatePolicies(policies), is_critical)) => (policies, is_critical),
        _ => (&[], false),
    }
}

#[cfg(test)]
mod tests {
    use rcgen::CustomExtension;

    use super::*;
    use crate::pki::testing;
    use crate::pki::testing::critical_extension;

    /// The OIDs 1.2.3 and 1.2.4, and anyPolicy.
    const FIRST: &[u8] = &[6, 2, 42, 3];
    const SECOND: &[u8] = &[6, 2, 42, 4];
    const ANY: &[u8] = &[6, 4, 85, 29, 32, 0];

    /// A list with one entry, which consists of these parts.
    fn list_of(extension: u64, parts: &[&[u8]]) -> CustomExtension {
        let entry = parts.concat();
        let length = u8::try_from(entry.len()).unwrap();
        critical_extension(&[2, 5, 29, extension], &[&[0x30, length + 2, 0x30, length], entry.as_slice()].concat())
    }

    fn policy(id: &[u8]) -> CustomExtension {
        list_of(32, &[id])
    }

    fn required_after(certificates: u8) -> CustomExtension {
        critical_extension(&[2, 5, 29, 36], &[0x30, 3, 0x80, 1, certificates])
    }

    /// `extensions` has those of each certificate, from the highest CA to the leaf.
    fn result(extensions: &[&[CustomExtension]]) -> Result<(), String> {
        let mut issuer = testing::root("root");
        let mut path = Vec::new();
        for (index, extensions) in extensions.iter().enumerate() {
            let mut params = testing::ca_params(&index.to_string());
            params.custom_extensions = extensions.to_vec();
            issuer = issuer.sign(params);
            path.insert(0, issuer.certificate.clone());
        }
        check_policies(&path.iter().collect::<Vec<_>>())
    }

    #[test]
    fn policies_matter_only_where_a_ca_requires_one() {
        let check = |extensions: &[&[CustomExtension]], want| assert_eq!(result(extensions).is_ok(), want);
        check(&[&[policy(FIRST)], &[policy(SECOND)]], true);
        check(&[&[policy(FIRST), required_after(0)], &[policy(FIRST)]], true);
        check(&[&[policy(FIRST), required_after(0)], &[policy(SECOND)]], false);
        check(&[&[policy(FIRST), required_after(0)], &[]], false);
        check(&[&[policy(FIRST), required_after(1)], &[]], false);
        check(&[&[policy(FIRST), required_after(2)], &[]], true);
        check(&[&[policy(FIRST), required_after(2)], &[], &[]], false);
        check(&[&[policy(ANY), required_after(0)], &[policy(SECOND)]], true);
        check(&[&[policy(FIRST), required_after(0)], &[policy(ANY)]], true);
        let inhibit_any = critical_extension(&[2, 5, 29, 54], &[2, 1, 0]);
        check(&[&[policy(FIRST), required_after(0), inhibit_any], &[policy(ANY)]], false);
    }

    #[test]
    fn mapping_replaces_a_policy_unless_it_is_inhibited() {
        let check = |extensions: &[&[CustomExtension]], want| assert_eq!(result(extensions).is_ok(), want);
        let mapping_ca = [policy(FIRST), required_after(0), list_of(33, &[FIRST, SECOND])];
        check(&[&mapping_ca, &[policy(SECOND)]], true);
        check(&[&mapping_ca, &[policy(FIRST)]], false);
        let inhibit_mapping = critical_extension(&[2, 5, 29, 36], &[0x30, 3, 0x81, 1, 0]);
        check(&[&[policy(FIRST), inhibit_mapping], &mapping_ca, &[policy(SECOND)]], false);
    }

    #[test]
    fn critical_policy_with_a_qualifier_is_an_error() {
        let statement = [0x30, 15, 0x30, 13, 6, 8, 43, 6, 1, 5, 5, 7, 2, 1, 0x16, 1, b'x'];
        let error = result(&[&[list_of(32, &[FIRST, &statement])]]).unwrap_err();
        assert!(
            error.starts_with("certificate \"CN=0\" has a critical certificate policy with a qualifier"),
            "{error}"
        );
    }
}
