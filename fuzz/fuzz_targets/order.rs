//! Parses requests to the orders port.
#![no_main]

use libfuzzer_sys::fuzz_target;

use kraftlet::agent_api::OrderKind;

fuzz_target!(|body: &[u8]| {
    for order in [OrderKind::parse_renew(body), OrderKind::parse_forget_old_trust(body)] {
        match order {
            Ok(order) => drop(order.body().to_string()),
            Err(message) => drop(message),
        }
    }
});
