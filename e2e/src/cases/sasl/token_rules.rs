//! Compares what `init` predicts for an OAUTHBEARER listener with what releases of Kafka do.

use std::fs;

use anyhow::{Context, Result};
use regex::Regex;
use serde_json::json;

use crate::cases::sasl::guide_node::{GuideNode, POD};
use crate::cluster::files::replace_file;
use crate::harness::case::CaseContext;
use crate::testbed::release::KafkaRelease;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TokenOutcome {
    Verifies,
    AcceptsForgery,
    RejectsAll,
    DoesNotStart,
}

/// The guide leaves both to kraftlet.
const CLASSES: &str = "
settings:
  properties:
    all:
      listener.name.token.oauthbearer.sasl.server.callback.handler.class:
        org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler
      listener.name.token.sasl.oauthbearer.jwt.validator.class: org.apache.kafka.common.security.oauthbearer.BrokerJwtValidator
";

const NO_EDIT: (&str, &str) = ("^$", "");
const DEFAULT_VALIDATOR: (&str, &str) = ("BrokerJwt", "DefaultJwt");
const NO_VALIDATOR_OR_KEYS: (&str, &str) = ("(jwt.validator|jwks.endpoint)", "unused.$1");
const NO_CLASSES: (&str, &str) = ("(jwt.validator|callback.handler)", "unused.$1");
const NO_CLASSES_OR_KEYS: (&str, &str) = ("(jwt.validator|callback.handler|jwks.endpoint)", "unused.$1");

/// A release, and a replacement in the guide's properties and in [`CLASSES`].
const TRIALS: &[(&str, (&str, &str), TokenOutcome)] = &[
    ("3.9.2", NO_CLASSES, TokenOutcome::Verifies),
    ("3.9.2", NO_CLASSES_OR_KEYS, TokenOutcome::RejectsAll),
    ("4.1.1", NO_EDIT, TokenOutcome::Verifies),
    ("4.1.1", NO_CLASSES, TokenOutcome::Verifies),
    ("4.1.1", NO_CLASSES_OR_KEYS, TokenOutcome::RejectsAll),
    ("4.1.1", ("sasl.oauthbearer.jwt", "oauthbearer.$0"), TokenOutcome::Verifies),
    ("4.1.1", DEFAULT_VALIDATOR, TokenOutcome::AcceptsForgery),
    ("4.1.2", DEFAULT_VALIDATOR, TokenOutcome::Verifies),
    ("4.1.2", NO_VALIDATOR_OR_KEYS, TokenOutcome::AcceptsForgery),
    ("4.3.1", ("expected.issuer", "unused"), TokenOutcome::Verifies),
    ("4.3.1", NO_VALIDATOR_OR_KEYS, TokenOutcome::DoesNotStart),
    ("4.4.0", ("expected.issuer", "unused"), TokenOutcome::DoesNotStart),
    ("4.4.0", ("expected.audience", "unused"), TokenOutcome::DoesNotStart),
    ("4.4.0", ("Claim_sub", "Claim_name"), TokenOutcome::DoesNotStart),
    ("4.4.0", ("OAuthBearerValidatorCallbackHandler", "secured.$0"), TokenOutcome::DoesNotStart),
];

pub(super) fn run(context: &CaseContext<'_>) -> Result<()> {
    let mut node = GuideNode::new(context)?;
    node.add_values(&node.block("how-to/sasl.md#OAuth", "yaml")?)?;
    node.add_values(CLASSES)?;
    let of_guide = node.settings.clone();

    for (release, (pattern, replacement), want) in TRIALS {
        let pattern = Regex::new(pattern)?;
        node.cluster.release = KafkaRelease::prepare(&context.testbed.cache, release, &context.folder)?;
        node.settings = of_guide.clone();
        node.settings["kafkaVersion"] = json!(release);
        node.init()?.require_success("kraftlet init")?;

        // If `init` refuses the settings, Kafka gets these files.
        for name in ["server.properties", "secrets.properties"] {
            let file = node.cluster.node(POD)?.run_folder().join(name);
            replace_file(&file, pattern.replace_all(&fs::read_to_string(&file)?, *replacement).into_owned())?;
        }
        node.settings = serde_json::from_str(&pattern.replace_all(&node.settings.to_string(), *replacement))?;

        let found = [predict(context, &mut node)?, observe(&mut node)?];
        let claim = format!("{release} with {replacement:?} for {pattern}: init and Kafka agree on {want:?}");
        context.verify_observed(&claim, found == [*want; 2], format_args!("{found:?}"))?;

        let pod = node.cluster.node_mut(POD)?;
        pod.kafka.kill_if_started();
        fs::remove_dir_all(pod.data_folder())?;
    }
    Ok(())
}

fn predict(context: &CaseContext<'_>, node: &mut GuideNode) -> Result<TokenOutcome> {
    let output = node.init()?.output();
    context.note(&output);
    Ok(if output.contains("does not start with listener TOKEN") {
        TokenOutcome::DoesNotStart
    } else if output.contains("[UnsignedTokensAccepted]") {
        TokenOutcome::AcceptsForgery
    } else if output.contains("[TokenLoginClosed]") {
        TokenOutcome::RejectsAll
    } else {
        TokenOutcome::Verifies
    })
}

fn observe(node: &mut GuideNode) -> Result<TokenOutcome> {
    let earlier_lines = node.cluster.node(POD)?.kafka.log_lines();
    if let Err(error) = node.start_kafka() {
        node.cluster.node(POD)?.kafka.check_logged(earlier_lines, &["Exception", "OAuth"]).context(error)?;
        return Ok(TokenOutcome::DoesNotStart);
    }

    let accepts = |token: &str| node.connect("TOKEN")?.bearer(token);
    Ok(if accepts(&node.issuer.token_of_other_key()?)? || accepts(&node.issuer.unsigned_token())? {
        TokenOutcome::AcceptsForgery
    } else if accepts(&node.issuer.valid_token()?)? {
        TokenOutcome::Verifies
    } else {
        TokenOutcome::RejectsAll
    })
}
