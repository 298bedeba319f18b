//! A stand-in for an OAuth issuer below a private CA. It serves its key (RFC 7517), and gives every caller a token for `analytics`.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::thread;

use anyhow::Result;
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use kraftlet::pki::crypto_provider;
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::{Value, json};

use crate::openssl::{KeyFormat, OpensslPki, TWENTY_DAYS};

/// Paths in the guide.
pub(super) const REALM_PATH: &str = "/realms/main";
pub(super) const TOKEN_PATH: &str = "/realms/main/protocol/openid-connect/token";
const KEYS_PATH: &str = "/realms/main/protocol/openid-connect/certs";

pub(super) struct TokenIssuer {
    pub url: String,
    key: EcdsaKeyPair,
}

impl TokenIssuer {
    /// Writes `ca.crt` to `folder`. The server's thread ends with the test run.
    pub(super) fn start(folder: &Path) -> Result<Arc<Self>> {
        let pki = OpensslPki::new(folder, KeyFormat::EcPkcs8)?;
        pki.root("ca")?;
        pki.leaf("ca", "issuer", "issuer", "IP:127.0.0.1", TWENTY_DAYS)?;
        let chain = vec![CertificateDer::from_pem_file(pki.certificate("issuer"))?];
        let key = PrivateKeyDer::from_pem_file(pki.key("issuer"))?;
        let builder = ServerConfig::builder_with_provider(crypto_provider()).with_safe_default_protocol_versions()?;
        let tls = Arc::new(builder.with_no_client_auth().with_single_cert(chain, key)?);

        let listener = TcpListener::bind("127.0.0.1:0")?;
        let issuer = Arc::new(Self::with_new_key(format!("https://{}", listener.local_addr()?))?);
        let server = Arc::clone(&issuer);
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                if let Err(error) = server.respond(Arc::clone(&tls), stream) {
                    eprintln!("the stand-in issuer: {error:#}");
                }
            }
        });
        Ok(issuer)
    }

    fn with_new_key(url: String) -> Result<Self> {
        Ok(Self { url, key: EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING)? })
    }

    pub(super) fn valid_token(&self) -> Result<String> {
        self.sign(&self.claims())
    }

    pub(super) fn token_with(&self, claim: &str, value: Value) -> Result<String> {
        let mut claims = self.claims();
        claims[claim] = value;
        self.sign(&claims)
    }

    pub(super) fn token_of_other_key(&self) -> Result<String> {
        Self::with_new_key(self.url.clone())?.valid_token()
    }

    pub(super) fn unsigned_token(&self) -> String {
        format!("{}.{}.", encode(r#"{"alg":"none"}"#), encode(self.claims().to_string()))
    }

    fn claims(&self) -> Value {
        let now = jiff::Timestamp::now().as_second();
        let issuer = format!("{}{REALM_PATH}", self.url);
        json!({"iss": issuer, "aud": "kafka", "sub": "1", "client_id": "analytics", "iat": now - 7200, "exp": now + 3600})
    }

    fn sign(&self, claims: &Value) -> Result<String> {
        let content = format!("{}.{}", encode(r#"{"alg":"ES256","kid":"1"}"#), encode(claims.to_string()));
        let signature = self.key.sign(&SystemRandom::new(), content.as_bytes())?;
        Ok(format!("{content}.{}", encode(signature)))
    }

    fn respond(&self, tls: Arc<ServerConfig>, stream: TcpStream) -> Result<()> {
        let mut stream = BufReader::new(StreamOwned::new(ServerConnection::new(tls)?, stream));
        let head = Vec::from_iter(stream.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()));
        let length = head.iter().find_map(|line| line.strip_prefix("Content-Length: ")).unwrap_or("0");
        stream.read_exact(&mut vec![0; length.parse()?])?;

        let body = if head.concat().starts_with(&format!("GET {KEYS_PATH} ")) {
            let (x, y) = self.key.public_key().as_ref()[1..].split_at(32);
            json!({"keys": [{"kty": "EC", "crv": "P-256", "kid": "1", "x": encode(x), "y": encode(y)}]})
        } else {
            json!({"access_token": self.valid_token()?})
        };

        let length = body.to_string().len();
        let response = format!("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}");
        Ok(stream.get_mut().write_all(response.as_bytes())?)
    }
}

fn encode(bytes: impl AsRef<[u8]>) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(bytes)
}
