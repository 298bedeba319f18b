//! The HTTPS server of the webhook and of the signer, and the serving certificates that they issue themselves.
//!
//! This file does I/O.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use hyper::body::Bytes;
use hyper::{Request, StatusCode};
use rustls::ServerConfig;
use rustls::server::danger::ClientCertVerifier;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tokio::time::timeout;

pub use crate::base::network::response;
use crate::base::network::{ConnectionLimits, HandshakeLimiter, HttpPort, HttpResponse, PortTls, SERVICE_RATES};
use crate::base::{Reason, network};
use crate::pki::{
    Certificate, CertificateAuthority, Host, KeyAlgorithm, LeafRequest, MAX_BACKDATED_BY, PkiError, SignError,
    generate_key, public_key_info, random_serial, tls_server,
};
use crate::program::command_error::{CommandError, Exit};

#[derive(Debug, Clone)]
pub struct ServingCertificate {
    pub config: Arc<ServerConfig>,
    pub leaf: Certificate,
}

/// For responses that have begun when the process stops.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_millis(1500);

impl ServingCertificate {
    /// Issues a leaf with a new key. `intermediates` follow it in its chain; `clients` verifies client certificates.
    pub fn issue<E: From<PkiError> + From<SignError>>(
        ca: &CertificateAuthority,
        intermediates: &[Certificate],
        common_name: &str,
        hosts: &[Host],
        lifetime: Duration,
        clients: Arc<dyn ClientCertVerifier>,
    ) -> Result<Self, E> {
        let key = generate_key(KeyAlgorithm::default())?;
        let public_key_info = &public_key_info(&key)?;
        let request = LeafRequest { public_key_info, common_name, hosts, lifetime, backdated_by: MAX_BACKDATED_BY };
        let leaf = ca.sign(&request, random_serial()?, SystemTime::now())?;
        let config = tls_server(&key, std::iter::once(&leaf).chain(intermediates), clients)?;
        Ok(Self { config, leaf })
    }

    /// After half of the validity. The other half remains to wait for an unavailable API server.
    pub fn renew_at(&self) -> SystemTime {
        let validity = self.leaf.validity();
        validity.not_before.checked_add(validity.lifetime() / 2).unwrap_or(validity.not_after)
    }

    /// Whether to renew it now. One that was issued while the clock was ahead is not valid yet.
    pub fn is_due(&self, now: SystemTime) -> bool {
        self.renew_at() <= now || !self.leaf.validity().is_valid_at(now)
    }
}

/// The names of a Service. The API server uses the first one.
pub fn service_names(service: &str, namespace: &str) -> Result<Vec<Host>, CommandError> {
    let names = [
        format!("{service}.{namespace}.svc"),
        format!("{service}.{namespace}.svc.cluster.local"),
        format!("{service}.{namespace}"),
        service.to_owned(),
    ];
    let names = names.iter().map(|name| name.parse()).collect::<Result<_, _>>();
    names.map_err(|error| CommandError::new(Exit::Usage, Reason::ServiceInvalid, error))
}

/// Completes at SIGTERM or SIGINT. Both are handled from this call on.
pub fn termination_signal() -> Result<impl Future<Output = ()> + Unpin, CommandError> {
    let signal_error = |error| {
        CommandError::new(Exit::Retryable, Reason::SignalHandlerFailed, format!("cannot wait for signals: {error}"))
    };
    let mut terminate = signal(SignalKind::terminate()).map_err(signal_error)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(signal_error)?;
    Ok(Box::pin(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    }))
}

pub async fn listen_https(port: u16) -> Result<TcpListener, CommandError> {
    network::bind_all(port).map_err(|error| {
        CommandError::new(Exit::Retryable, Reason::PortInUse, format!("cannot listen on port {port}: {error}"))
    })
}

/// Serves until `end` completes, and then until the responses that have begun are written.
pub async fn serve_https<A, F>(
    listener: TcpListener,
    response_timeout: Duration,
    limits: ConnectionLimits,
    certificate: watch::Receiver<Arc<ServerConfig>>,
    answer: A,
    end: impl Future<Output = ()>,
) -> Result<(), CommandError>
where
    A: Fn(Request<Bytes>) -> F + Send + Sync + 'static,
    F: Future<Output = HttpResponse> + Send + 'static,
{
    let encryption = PortTls::Required(certificate, HandshakeLimiter::new(SERVICE_RATES));
    let port = HttpPort { listener, response_timeout, limits, encryption };
    let (running, stopped) = watch::channel(());
    let mut server = tokio::spawn(network::serve(port, answer, stopped));
    tokio::select! {
        () = end => {}
        _ = &mut server => return Err(CommandError::new(Exit::Retryable, Reason::LoopEnded, "the HTTP server stopped")),
    }
    drop(running);
    let _ = timeout(SHUTDOWN_TIMEOUT, server).await;
    Ok(())
}

pub fn text_response(status: StatusCode, text: impl Into<Bytes>) -> HttpResponse {
    response(status, "text/plain; charset=utf-8", text)
}

#[cfg(test)]
mod tests {
    use std::error::Error;

    use rustls::server::WebPkiClientVerifier;

    use super::*;

    #[test]
    fn serving_certificate_is_due_after_half_of_its_validity() {
        let (now, day) = (SystemTime::now(), Duration::from_secs(24 * 60 * 60));
        let (key, serial) = (generate_key(KeyAlgorithm::default()).unwrap(), random_serial().unwrap());
        let ca = CertificateAuthority::self_signed("ca", key, serial, 10 * day, now).unwrap();
        let (hosts, clients) = (["a".parse().unwrap()], WebPkiClientVerifier::no_client_auth());
        let serving = ServingCertificate::issue::<Box<dyn Error>>(&ca, &[], "a", &hosts, 10 * day, clients).unwrap();
        let results = [now, now + 4 * day, now + 6 * day, now + 11 * day].map(|at| serving.is_due(at));
        assert_eq!(results, [false, false, true, true]);
        assert!(serving.is_due(now - day), "the clock was ahead when it was issued");
    }
}
