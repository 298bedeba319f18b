//! The snapshot for other pods, without the texts in which a topic or a principal can have any form.
//!
//! The server removes the names in all other messages ([`without_names`](crate::base::reporting::without_names)).

use crate::base::Reason;
use crate::base::reporting::BoundedText;
use crate::health::node_health::{UNKNOWN_KEY, names_unknown_key};
use crate::health::order::OrderStatus;
use crate::health::snapshot::{AgentEvent, Snapshot};

const SEE_PLUGIN: &str = "kubectl kraftlet status -o yaml shows the details";

pub fn public_snapshot(snapshot: &Snapshot) -> Snapshot {
    let mut public = snapshot.clone();
    let event = |event: &AgentEvent| AgentEvent { message: BoundedText::new(SEE_PLUGIN), ..event.clone() };
    public.events = Vec::from_iter(snapshot.events.iter().map(event)).into();
    let order = |order: &OrderStatus| OrderStatus { message: BoundedText::new(SEE_PLUGIN), ..order.clone() };
    public.orders = Vec::from_iter(snapshot.orders.iter().map(order)).into();

    for leaf in public.certificates.iter_mut().filter_map(|certificate| certificate.installed.as_mut()) {
        leaf.subject = BoundedText::default();
    }

    // The cause quotes the settings. The verdict of a newer webhook depends on whether it is an unknown key.
    for refusal in public.conditions.iter_mut().filter(|condition| condition.reason == Reason::SettingsRefused) {
        let cause = if names_unknown_key(refusal.message.as_str()) { UNKNOWN_KEY } else { "they are refused" };
        let message = format!("this pod cannot start again with its current settings: {cause}; {SEE_PLUGIN}");
        refusal.message = BoundedText::new(message);
    }
    public
}
