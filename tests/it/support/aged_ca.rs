//! A CA in the middle of its life.

use std::time::SystemTime;

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa};

use crate::support::installation::DAY;

pub(crate) fn aged_ca(name: &str, age_days: u32, remaining_days: u32) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, name);
    params.not_before = (SystemTime::now() - DAY * age_days).into();
    params.not_after = (SystemTime::now() + DAY * remaining_days).into();
    params
}
