//! The sections about the TLS channels, with the remaining lifetime of their leaves, and about the certificates.

use std::time::{Duration, SystemTime};

use crate::agent_api::page::html::{DisplayLevel, Html, StatusLabel, readable_duration};
use crate::health::{CertificateSnapshot, ChannelSnapshot, RenewalOutcome, RenewalPhase, Snapshot};
use crate::reload::LeafStatus;

/// The remaining lifetime of a leaf, shown as a bar and as text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LeafLifetime {
    pub not_after: SystemTime,
    /// `None` if the leaf has expired.
    pub remaining: Option<Duration>,
    /// The remaining part in thousandths of the whole lifetime; `None` if that is unknown.
    pub share: Option<u64>,
}

/// By default a leaf is renewed after two thirds of its lifetime. Below one fifth, the renewal is long overdue.
const WARN_BELOW: u64 = 200;
/// One twentieth of 90 days is four and a half days: little time for a person to react.
const BAD_BELOW: u64 = 50;

/// A combined node with many listeners has about twenty.
const MAX_CHANNELS: usize = 40;
/// A node normally has one certificate, and a few more for clients.
const MAX_CERTIFICATES: usize = 10;

/// The channel whose leaf expires first.
pub(crate) fn next_expiry(snapshot: &Snapshot, now: SystemTime) -> Option<(&ChannelSnapshot, LeafLifetime)> {
    let lives = snapshot.channels.iter().filter_map(|one| Some((one, leaf_lifetime(snapshot, one, now)?)));
    lives.min_by_key(|(_, life)| life.not_after)
}

pub(crate) fn channels(page: &mut Html, snapshot: &Snapshot, now: SystemTime) {
    page.raw("<section><h2>TLS channels</h2>");
    if snapshot.channels.is_empty() {
        page.raw("<p class=note>No channel has been checked yet.</p></section>");
        return;
    }
    page.raw("<table class=halves><thead><tr><th scope=col>Channel</th><th scope=col>Time left</th></tr></thead>");
    page.raw("<tbody>");
    for channel in snapshot.channels.iter().take(MAX_CHANNELS) {
        page.raw("<tr><th scope=row>").text(&channel.name).raw("<small>").mark(status_label(channel.status));
        if let Some(leaf) = channel.leaf {
            page.raw(" <span class=keep>certificate <code>").text(leaf.fingerprint.short()).raw("</code></span>");
        }
        if let Some(by) = channel.restart_needed_by {
            let is_due = by <= now;
            page.raw(if is_due { "<br><b class=bad>" } else { "<br><b class=warn>" });
            page.raw("restart Kafka</b>").raw(if is_due { ", due since " } else { " before " }).date(by);
        }
        let life = leaf_lifetime(snapshot, channel, now);
        page.raw("</small></th><td>").optional(life, "<small>unknown</small>", |page, life| life.render(page));
        page.raw("</td></tr>");
    }
    page.raw("</tbody></table>").more(snapshot.channels.len().saturating_sub(MAX_CHANNELS)).raw("</section>");
}

pub(crate) fn certificates(page: &mut Html, snapshot: &Snapshot, now: SystemTime) {
    page.raw("<section><h2>Certificates</h2>");
    if snapshot.certificates.is_empty() {
        page.raw("<p class=note>This node has no certificates.</p>");
    }
    for certificate in snapshot.certificates.iter().take(MAX_CERTIFICATES) {
        page.raw("<h3>").text(&certificate.name).raw(" ").mark(phase_label(certificate.phase));
        page.raw("</h3><dl class=rows>");
        if let Some(leaf) = &certificate.installed {
            page.raw("<dt>Installed</dt><dd>");
            LeafLifetime::new(leaf.not_after, Some(certificate), now).render(page);
            page.raw("</dd><dt>Certificate</dt><dd><code>").text(leaf.fingerprint.short()).raw("</code> ");
            page.text(&leaf.subject).small(format_args!("from {}", leaf.issuer)).raw("</dd>");
        }
        page.raw("<dt>Next renewal</dt><dd>").optional(certificate.next_renewal_at, "not scheduled", |page, at| {
            page.ago(at, now).raw("<small>").date(at).raw("</small>")
        });
        page.raw("</dd><dt>Last outcome</dt><dd>");
        let last = certificate.last_renewal.as_ref();
        page.optional(last, "none yet", |page, last| last_renewal(page, last, certificate.attempts, now));
        page.raw("</dd><dt>Trust</dt><dd>");
        trust(page, certificate, now);
        page.raw("</dd></dl>");
    }
    page.more(snapshot.certificates.len().saturating_sub(MAX_CERTIFICATES)).raw("</section>");
}

fn last_renewal<'a>(page: &'a mut Html, last: &RenewalOutcome, attempts: u32, now: SystemTime) -> &'a mut Html {
    page.raw(if attempts == 0 { "<b>" } else { "<b class=warn>" }).text(&last.reason).raw("</b> ");
    page.ago(last.ended_at, now);
    if attempts > 1 {
        page.text(format_args!(", {attempts} attempts"));
    }
    page.small(format_args!("{} (took {})", last.message, readable_duration(last.duration)))
}

fn trust(page: &mut Html, certificate: &CertificateSnapshot, now: SystemTime) {
    let trust = &certificate.trust;
    let (count, label) = (trust.anchors.len(), if trust.anchors.len() == 1 { "CA" } else { "CAs" });
    page.text(format_args!("{count} {label}, {} ", trust.stage)).raw("<small>").duration_since(trust.since, now);
    for (index, name) in trust.waits_for.iter().take(MAX_CERTIFICATES).enumerate() {
        page.raw(if index == 0 { "; waiting for " } else { ", " }).text(name);
    }
    page.raw("</small>");
}

fn leaf_lifetime(snapshot: &Snapshot, channel: &ChannelSnapshot, now: SystemTime) -> Option<LeafLifetime> {
    let certificate = snapshot.certificates.iter().find(|one| one.name == channel.certificate);
    Some(LeafLifetime::new(channel.leaf?.not_after?, certificate, now))
}

fn status_label(status: LeafStatus) -> StatusLabel {
    match status {
        LeafStatus::Served => (DisplayLevel::Good, "served"),
        LeafStatus::Loaded => (DisplayLevel::Good, "loaded"),
        LeafStatus::InUseUntilReconnect => (DisplayLevel::Neutral, "in use until it reconnects"),
        LeafStatus::InUseUntilRestart => (DisplayLevel::Warn, "in use until a restart"),
        LeafStatus::Unknown => (DisplayLevel::Neutral, "unknown"),
    }
}

fn phase_label(phase: RenewalPhase) -> StatusLabel {
    match phase {
        RenewalPhase::Serving => (DisplayLevel::Good, "serving"),
        RenewalPhase::Fetching => (DisplayLevel::Neutral, "fetching"),
        RenewalPhase::Installing => (DisplayLevel::Neutral, "installing"),
        RenewalPhase::Reloading => (DisplayLevel::Neutral, "reloading"),
        RenewalPhase::Verifying => (DisplayLevel::Neutral, "verifying"),
        RenewalPhase::Waiting => (DisplayLevel::Warn, "waiting"),
        RenewalPhase::RollingBack => (DisplayLevel::Bad, "rolling back"),
        RenewalPhase::Unknown => (DisplayLevel::Neutral, "unknown"),
    }
}

impl LeafLifetime {
    /// For a leaf that expires at `not_after`. The whole lifetime is taken from the installed leaf of `certificate`,
    /// because the start of a leaf in use is not always known, and all leaves from one source have the same lifetime.
    pub(crate) fn new(not_after: SystemTime, certificate: Option<&CertificateSnapshot>, now: SystemTime) -> Self {
        let remaining = not_after.duration_since(now).ok().filter(|left| !left.is_zero());
        let share = certificate.and_then(|one| one.installed.as_ref()).and_then(|leaf| {
            let whole = leaf.not_after.duration_since(leaf.not_before).ok()?;
            let left = remaining.unwrap_or_default().min(whole).as_millis();
            u64::try_from((left * 1000).checked_div(whole.as_millis())?).ok()
        });
        Self { not_after, remaining, share }
    }

    pub(crate) fn level(&self) -> DisplayLevel {
        match (self.remaining, self.share) {
            (None, _) => DisplayLevel::Bad,
            (Some(_), Some(share)) if share < BAD_BELOW => DisplayLevel::Bad,
            (Some(_), Some(share)) if share < WARN_BELOW => DisplayLevel::Warn,
            (Some(_), Some(_) | None) => DisplayLevel::Good,
        }
    }

    /// `1 min 30 s` or `expired`.
    pub(crate) fn remaining_text(&self) -> String {
        self.remaining.map_or_else(|| "expired".to_owned(), readable_duration)
    }

    /// Adds the bar, if the whole lifetime is known, and the text.
    pub(crate) fn render<'a>(&self, page: &'a mut Html) -> &'a mut Html {
        if let Some(share) = self.share {
            page.bar(self.level(), share);
        }
        page.raw("<b class=").raw(self.level().class()).raw(">").text(self.remaining_text()).raw("</b>");
        let verb = if self.remaining.is_some() { "until " } else { "since " };
        page.raw("<small>").raw(verb).date(self.not_after).raw("</small>")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::testing::{at, full_snapshot};

    #[test]
    fn lifetime_is_that_of_the_installed_leaf() {
        let snapshot = full_snapshot();
        let certificate = snapshot.certificates.first();
        // The installed leaf of the fixture is valid from 0 to 120.
        for (not_after, now, share, level, words) in [
            (120, 0, Some(1000), DisplayLevel::Good, "2 min"),
            (120, 60, Some(500), DisplayLevel::Good, "1 min"),
            (120, 97, Some(191), DisplayLevel::Warn, "23 s"),
            (120, 115, Some(41), DisplayLevel::Bad, "5 s"),
            (120, 120, Some(0), DisplayLevel::Bad, "expired"),
            (500, 0, Some(1000), DisplayLevel::Good, "8 min 20 s"),
        ] {
            let life = LeafLifetime::new(at(not_after), certificate, at(now));
            assert_eq!((life.share, life.level(), life.remaining_text().as_str()), (share, level, words), "{now}");
        }
        let unknown = LeafLifetime::new(at(120), None, at(119));
        assert_eq!((unknown.share, unknown.level()), (None, DisplayLevel::Good));
        let mut zero = snapshot.clone();
        zero.certificates[0].installed.as_mut().unwrap().not_before = at(120);
        assert_eq!(LeafLifetime::new(at(120), zero.certificates.first(), at(0)).share, None);
    }
}
