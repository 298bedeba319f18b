//! SASL logins on the wire. Kafka's own client does not send an empty password or an invalid token.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use aws_lc_rs::{digest, hmac, pbkdf2};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use kraftlet::pki::crypto_provider;
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;

use crate::cluster::node::TestNode;
use crate::wait;

const SASL_HANDSHAKE_V1: [u8; 4] = [0, 17, 0, 1];
const SASL_AUTHENTICATE_V1: [u8; 4] = [0, 36, 0, 1];
const SASL_AUTHENTICATION_FAILED: u8 = 58;

/// Each login returns whether Kafka accepts it. Any other failure than its rejection is an error.
pub(crate) struct SaslConnection(StreamOwned<ClientConnection, TcpStream>);

struct SaslResponse {
    challenge: String,
    /// After the last message: the time until the client must log in again, or 0 without a limit (KIP-368).
    session_ms: u64,
}

impl SaslConnection {
    pub(crate) fn open(node: &TestNode, port: u16) -> Result<Self> {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(node.store_folder().join("truststore.pem"))?)?;
        let builder = ClientConfig::builder_with_provider(crypto_provider()).with_safe_default_protocol_versions()?;
        let config = builder.with_root_certificates(roots).with_no_client_auth();

        let stream = TcpStream::connect((node.host()?, port))?;
        stream.set_read_timeout(Some(wait::DEADLINE))?;
        Ok(Self(StreamOwned::new(ClientConnection::new(Arc::new(config), node.host()?.try_into()?)?, stream)))
    }

    pub(super) fn plain(self, user: &str, password: &str) -> Result<bool> {
        Ok(self.plain_session_ms(user, password)?.is_some())
    }

    /// RFC 4616. `None` after a rejection.
    pub(super) fn plain_session_ms(mut self, user: &str, password: &str) -> Result<Option<u64>> {
        self.select("PLAIN")?;
        Ok(self.authenticate(&format!("\0{user}\0{password}"))?.map(|response| response.session_ms))
    }

    /// RFC 7628, in which a challenge is a rejection.
    pub(super) fn bearer(mut self, token: &str) -> Result<bool> {
        self.select("OAUTHBEARER")?;
        let response = self.authenticate(&format!("n,,\x01auth=Bearer {token}\x01\x01"))?;
        Ok(response.is_some_and(|response| response.challenge.is_empty()))
    }

    pub(crate) fn scram(self, user: &str, password: &str) -> Result<bool> {
        Ok(self.scram_session_ms(user, password)?.is_some())
    }

    /// RFC 5802. `None` after a rejection.
    pub(super) fn scram_session_ms(mut self, user: &str, password: &str) -> Result<Option<u64>> {
        self.select("SCRAM-SHA-512")?;
        let first = format!("n={user},r=nonce");
        let Some(SaslResponse { challenge, .. }) = self.authenticate(&format!("n,,{first}"))? else { return Ok(None) };
        let field = |name| challenge.split(',').find_map(|one| one.strip_prefix(name)).context(name);

        let mut salted = [0; 64];
        let salt = BASE64_STANDARD.decode(field("s=")?)?;
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA512, field("i=")?.parse()?, &salt, password.as_bytes(), &mut salted);
        let client_key = sign(&salted, "Client Key");
        let stored_key = digest::digest(&digest::SHA512, &client_key);

        let last = format!("c=biws,r={}", field("r=")?);
        let signature = sign(stored_key.as_ref(), &format!("{first},{challenge},{last}"));
        let proof = Vec::from_iter(client_key.iter().zip(signature).map(|(one, other)| one ^ other));
        let response = self.authenticate(&format!("{last},p={}", BASE64_STANDARD.encode(proof)))?;
        Ok(response.map(|response| response.session_ms))
    }

    fn select(&mut self, mechanism: &str) -> Result<()> {
        let length = u16::try_from(mechanism.len())?.to_be_bytes();
        let response = self.exchange(SASL_HANDSHAKE_V1, &[&length, mechanism.as_bytes()].concat())?;
        ensure!(response.starts_with(&[0, 0]), "the listener does not offer {mechanism}");
        Ok(())
    }

    /// `None` after a rejection.
    fn authenticate(&mut self, message: &str) -> Result<Option<SaslResponse>> {
        match self.exchange(SASL_AUTHENTICATE_V1, &with_length(message.as_bytes())?)?.as_slice() {
            // Two lengths follow the error code: of the absent message, and of the challenge.
            [0, 0, rest @ ..] => {
                let (challenge, lifetime) = rest[6..].split_last_chunk().context("the response has no lifetime")?;
                let challenge = String::from_utf8(challenge.to_vec())?;
                Ok(Some(SaslResponse { challenge, session_ms: u64::from_be_bytes(*lifetime) }))
            }
            [0, SASL_AUTHENTICATION_FAILED, ..] => Ok(None),
            other => bail!("unexpected response: {}", other.escape_ascii()),
        }
    }

    /// The correlation id is 0, and the client id is empty.
    fn exchange(&mut self, api: [u8; 4], body: &[u8]) -> Result<Vec<u8>> {
        self.0.write_all(&with_length(&[api.as_slice(), &[0; 6], body].concat())?)?;

        let mut length = [0; 4];
        self.0.read_exact(&mut length)?;
        let mut response = vec![0; u32::from_be_bytes(length).try_into()?];
        self.0.read_exact(&mut response)?;
        Ok(response.split_off(4))
    }
}

fn with_length(bytes: &[u8]) -> Result<Vec<u8>> {
    Ok([&u32::try_from(bytes.len())?.to_be_bytes(), bytes].concat())
}

fn sign(key: &[u8], text: &str) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA512, key), text.as_bytes()).as_ref().to_vec()
}
