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
const SASL_AUTHENTICATE_V0: [u8; 4] = [0, 36, 0, 0];
const SASL_AUTHENTICATION_FAILED: u8 = 58;

/// Each login returns whether Kafka accepts it. Any other failure than its rejection is an error.
pub(crate) struct SaslConnection(StreamOwned<ClientConnection, TcpStream>);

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

    /// RFC 4616.
    pub(super) fn plain(mut self, user: &str, password: &str) -> Result<bool> {
        self.select("PLAIN")?;
        Ok(self.authenticate(&format!("\0{user}\0{password}"))?.is_some())
    }

    /// RFC 7628, in which a challenge is a rejection.
    pub(super) fn bearer(mut self, token: &str) -> Result<bool> {
        self.select("OAUTHBEARER")?;
        let challenge = self.authenticate(&format!("n,,\x01auth=Bearer {token}\x01\x01"))?;
        Ok(challenge.is_some_and(|text| text.is_empty()))
    }

    /// RFC 5802.
    pub(crate) fn scram(mut self, user: &str, password: &str) -> Result<bool> {
        self.select("SCRAM-SHA-512")?;
        let first = format!("n={user},r=nonce");
        let Some(challenge) = self.authenticate(&format!("n,,{first}"))? else { return Ok(false) };
        let field = |name| challenge.split(',').find_map(|one| one.strip_prefix(name)).context(name);

        let mut salted = [0; 64];
        let salt = BASE64_STANDARD.decode(field("s=")?)?;
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA512, field("i=")?.parse()?, &salt, password.as_bytes(), &mut salted);
        let client_key = sign(&salted, "Client Key");
        let stored_key = digest::digest(&digest::SHA512, &client_key);

        let last = format!("c=biws,r={}", field("r=")?);
        let signature = sign(stored_key.as_ref(), &format!("{first},{challenge},{last}"));
        let proof = Vec::from_iter(client_key.iter().zip(signature).map(|(one, other)| one ^ other));
        Ok(self.authenticate(&format!("{last},p={}", BASE64_STANDARD.encode(proof)))?.is_some())
    }

    fn select(&mut self, mechanism: &str) -> Result<()> {
        let length = u16::try_from(mechanism.len())?.to_be_bytes();
        let response = self.exchange(SASL_HANDSHAKE_V1, &[&length, mechanism.as_bytes()].concat())?;
        ensure!(response.starts_with(&[0, 0]), "the listener does not offer {mechanism}");
        Ok(())
    }

    /// The next challenge; `None` after a rejection.
    fn authenticate(&mut self, message: &str) -> Result<Option<String>> {
        match self.exchange(SASL_AUTHENTICATE_V0, &with_length(message.as_bytes())?)?.as_slice() {
            // Two lengths follow the error code: of the absent message, and of the challenge.
            [0, 0, rest @ ..] => Ok(Some(String::from_utf8(rest[6..].to_vec())?)),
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
