//! UpdateFeatures: raises the finalized levels of features.
//!
//! Request 57, versions 1 and 2 (KIP-584, KIP-778). Only the active controller accepts it. The principal needs ALTER on
//! the cluster.

use crate::kafka::protocol::requests::{ResponseError, check_error_code};
use crate::kafka::wire::{WireReader, WireWriter};

/// The new levels are committed within tens of milliseconds.
const TIMEOUT_MS: i32 = 4000;

/// `FeatureUpdate.UpgradeType`: a lower level is an error.
const UPGRADE: i8 = 1;

/// With `validate_only`, Kafka makes the same checks and changes nothing.
pub(crate) fn encode_update_features(levels: &[(&str, i16)], validate_only: bool) -> WireWriter {
    let mut body = WireWriter::new();
    body.i32(TIMEOUT_MS).compact_length(levels.len());
    for (name, level) in levels {
        body.compact_string(name).i16(*level).i8(UPGRADE).no_tagged_fields();
    }
    body.i8(validate_only.into()).end_body()
}

/// Version 1 (before Kafka 4.0) has an error for each feature, and applies the others. This does no harm, because
/// releases before 4.0 have no other feature than `metadata.version` by default.
pub fn decode_update_features(mut reader: WireReader<'_>, version: i16) -> Result<(), ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    check_error_code(reader.i16()?, reader.compact_nullable_string()?)?;
    if version < 2 {
        reader.compact_structs(|reader| {
            let (_feature, code) = (reader.compact_string()?, reader.i16()?);
            check_error_code(code, reader.compact_nullable_string()?)
        })?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
    use kafka_protocol::messages::update_features_response::UpdatableFeatureResult;
    use kafka_protocol::messages::{UpdateFeaturesRequest, UpdateFeaturesResponse};
    use kafka_protocol::protocol::{Encodable, StrBytes};
    use proptest::prelude::*;

    use super::*;
    use crate::kafka::protocol::requests::KafkaApi;
    use crate::kafka::protocol::requests::tests::{check_request, versions, with_changed_bytes};

    #[test]
    fn request_matches_another_encoder() {
        let levels = [("metadata.version", 33), ("share.version", 2)];
        let updates = levels.map(|(name, level)| {
            FeatureUpdateKey::default().with_feature(StrBytes::from_static_str(name)).with_max_version_level(level)
        });
        let body = UpdateFeaturesRequest::default().with_timeout_ms(4000).with_feature_updates(updates.into());
        for api in versions(KafkaApi::UPDATE_FEATURES) {
            for validate_only in [true, false] {
                let body = body.clone().with_validate_only(validate_only);
                check_request(api, encode_update_features(&levels, validate_only), &body);
            }
        }
    }

    fn response(version: i16, code: i16, feature_codes: &[i16]) -> Vec<u8> {
        let message = Some(StrBytes::from_static_str("Controller 4 only supports versions 7-30"));
        let results = feature_codes
            .iter()
            .map(|code| UpdatableFeatureResult::default().with_error_code(*code).with_error_message(message.clone()));
        let body = UpdateFeaturesResponse::default().with_error_code(code).with_results(results.collect());
        let mut response = Vec::new();
        body.with_error_message(message).encode(&mut response, version).unwrap();
        response
    }

    #[test]
    fn error_of_one_feature_is_found() {
        let blocked = "the response is INVALID_UPDATE_VERSION, error 95 (Controller 4 only supports versions 7-30)";
        for (version, code, feature_code, want) in [
            (1, 0, 0, None),
            (1, 0, 95, Some(blocked)),
            (1, 95, 0, Some(blocked)),
            (2, 0, 95, None),
            (2, 95, 0, Some(blocked)),
        ] {
            let response = response(version, code, &[feature_code]);
            let error = decode_update_features(WireReader::new(&response), version).err();
            assert_eq!(error.map(|error| error.to_string()).as_deref(), want, "{version} {code} {feature_code}");
        }
    }

    proptest! {
        #[test]
        fn error_of_any_feature_is_found(codes in prop::collection::vec(prop::sample::select(&[0, 0, 95][..]), 0..5)) {
            let decoded = decode_update_features(WireReader::new(&response(1, 0, &codes)), 1);
            prop_assert_eq!(decoded.is_err(), codes.contains(&95));
        }

        #[test]
        fn decoding_changed_bytes_never_panics(bytes in with_changed_bytes(response(1, 0, &[0, 0])), version in 1i16..=2) {
            let _ = decode_update_features(WireReader::new(&bytes), version);
        }
    }
}
