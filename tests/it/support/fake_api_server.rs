//! A fake API server: objects by their paths, versions, conflicts, watches, and TokenReviews.
//!
//! It has only what the signer needs. The cases `kubernetes/*` of e2e use a real one.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use http_body_util::Full;
use hyper::body::Bytes;
use hyper::{Method, Request, Response, StatusCode};
use kraftlet::base::network;
use kraftlet::base::network::{ConnectionLimits, HandshakeLimiter, HttpPort, HttpResponse, PortTls, SERVICE_RATES};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use rustls::ServerConfig;
use rustls_pki_types::PrivateKeyDer;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::watch;

/// The objects and the accepted tokens.
#[derive(Clone, Default)]
pub(crate) struct FakeApiObjects(Arc<Mutex<FakeApiState>>);

#[derive(Default)]
struct FakeApiState {
    objects: BTreeMap<String, Value>,
    /// Responses that are not JSON, by path and query.
    texts: BTreeMap<String, String>,
    version: u64,
    /// By token: the status of a TokenReview.
    tokens: BTreeMap<String, Value>,
    /// Paths that are not served.
    unserved_paths: Vec<String>,
    /// By path: the error with which a request is refused.
    refusals: BTreeMap<String, (u16, String)>,
    /// The error with which the creation of a pod is refused.
    creation_refusal: Option<(u16, String)>,
    /// How many TokenReviews were created.
    token_reviews: usize,
    /// The largest number of objects in one response.
    max_listed: usize,
    /// The paths and last states of removed objects, for watches.
    removed: Vec<(String, Value)>,
    /// How many more writes of CAs and trust anchors are stored. The last one gets no response, like all later requests.
    writes_until_outage: Option<usize>,
}

/// The server ends when this is dropped.
pub(crate) struct FakeApiServer {
    pub(crate) port: u16,
    _end: watch::Sender<()>,
}

impl FakeApiObjects {
    pub(crate) fn put(&self, path: &str, mut object: Value) {
        let mut state = self.0.lock().unwrap();
        state.version += 1;
        object["metadata"]["resourceVersion"] = json!(state.version.to_string());
        state.objects.insert(path.to_owned(), object);
    }

    pub(crate) fn put_text(&self, path_and_query: &str, text: &str) {
        self.0.lock().unwrap().texts.insert(path_and_query.to_owned(), text.to_owned());
    }

    pub(crate) fn get(&self, path: &str) -> Option<Value> {
        self.0.lock().unwrap().objects.get(path).cloned()
    }

    pub(crate) fn edit(&self, path: &str, change: impl FnOnce(&mut Value)) {
        let mut object = self.get(path).unwrap();
        change(&mut object);
        self.put(path, object);
    }

    pub(crate) fn remove(&self, path: &str) {
        let mut state = self.0.lock().unwrap();
        if let Some(mut object) = state.objects.remove(path) {
            state.version += 1;
            object["metadata"]["resourceVersion"] = json!(state.version.to_string());
            state.removed.push((path.to_owned(), object));
        }
    }

    /// `None` ends the outage.
    pub(crate) fn set_writes_until_outage(&self, writes: Option<usize>) {
        self.0.lock().unwrap().writes_until_outage = writes;
    }

    pub(crate) fn has_outage(&self) -> bool {
        self.0.lock().unwrap().writes_until_outage == Some(0)
    }

    pub(crate) fn clear_refusal(&self, path: &str) {
        self.0.lock().unwrap().refusals.remove(path);
    }

    pub(crate) fn add_token(&self, token: &str, status: Value) {
        self.0.lock().unwrap().tokens.insert(token.to_owned(), status);
    }

    pub(crate) fn set_not_served(&self, path: &str) {
        self.0.lock().unwrap().unserved_paths.push(path.to_owned());
    }

    pub(crate) fn set_refusal(&self, path: &str, code: u16, message: &str) {
        self.0.lock().unwrap().refusals.insert(path.to_owned(), (code, message.to_owned()));
    }

    pub(crate) fn set_creation_refusal(&self, code: u16, message: &str) {
        self.0.lock().unwrap().creation_refusal = Some((code, message.to_owned()));
    }

    pub(crate) fn token_reviews(&self) -> usize {
        self.0.lock().unwrap().token_reviews
    }

    pub(crate) fn max_listed(&self) -> usize {
        self.0.lock().unwrap().max_listed
    }

    /// The objects whose paths are below this one.
    pub(crate) fn objects_below(&self, path: &str) -> Vec<Value> {
        let below = format!("{path}/");
        let state = self.0.lock().unwrap();
        state.objects.iter().filter(|(at, _)| at.starts_with(&below)).map(|(_, one)| one.clone()).collect()
    }

    fn response_to(&self, method: &Method, path: &str, query: &str, body: &Value) -> (u16, Value) {
        let mut state = self.0.lock().unwrap();
        let outage = error_response(503, "the API server is down");
        if state.writes_until_outage == Some(0) {
            return outage;
        }
        if let Some((code, message)) = &state.creation_refusal
            && method == Method::POST
            && path.ends_with("/pods")
        {
            return error_response(*code, message);
        }
        let version = state.version;
        let response = Self::execute(&mut state, method, path, query, body);
        let is_of_ca = ["/secrets", "/configmaps", "/clustertrustbundles"].iter().any(|plural| path.contains(plural));
        if is_of_ca && state.version != version {
            state.writes_until_outage = state.writes_until_outage.map(|writes| writes - 1);
        }
        if state.writes_until_outage == Some(0) { outage } else { response }
    }

    fn execute(state: &mut FakeApiState, method: &Method, path: &str, query: &str, body: &Value) -> (u16, Value) {
        if state.unserved_paths.iter().any(|missing| path.starts_with(missing.as_str())) {
            return error_response(404, "the server could not find the requested resource");
        }
        if let Some((code, message)) = state.refusals.get(path) {
            return error_response(*code, message);
        }
        if let Some(text) = state.texts.get(&format!("{path}?{query}")) {
            return (200, json!(text));
        }
        if path.ends_with("/tokenreviews") {
            state.token_reviews += 1;
            let token = body["spec"]["token"].as_str().unwrap_or_default();
            let unknown = json!({"authenticated": false, "error": "invalid bearer token"});
            let status = state.tokens.get(token).cloned().unwrap_or(unknown);
            return (201, json!({"status": status}));
        }
        // Not stored. It allows nothing.
        if path.contains("/selfsubject") {
            return (201, json!({"metadata": {"creationTimestamp": jiff::Timestamp::now().to_string()}}));
        }
        let object = path.strip_suffix("/status").or(path.strip_suffix("/approval")).unwrap_or(path).to_owned();
        match *method {
            Method::GET if query.contains("watch=true") => {
                let after: u64 = query
                    .split('&')
                    .find_map(|pair| pair.strip_prefix("resourceVersion="))
                    .and_then(|version| version.parse().ok())
                    .unwrap_or_default();
                let version =
                    |one: &Value| one["metadata"]["resourceVersion"].as_str().unwrap().parse::<u64>().unwrap();
                let plural = path.rsplit('/').next().unwrap();
                let is_watched = |at: &str| {
                    if path.contains("/namespaces/") {
                        at.starts_with(path)
                    } else {
                        at.contains(&format!("/{plural}/"))
                    }
                };
                let modified = state.objects.iter().map(|(at, one)| ("MODIFIED", at, one));
                let deleted = state.removed.iter().map(|(at, one)| ("DELETED", at, one));
                let mut news: Vec<_> =
                    modified.chain(deleted).filter(|(_, at, one)| is_watched(at) && version(one) > after).collect();
                news.sort_by_key(|(_, _, one)| version(one));
                let lines: Vec<String> =
                    news.iter().map(|(kind, _, one)| json!({"type": kind, "object": one}).to_string()).collect();
                (200, json!(lines.join("\n")))
            }
            Method::GET => match state.objects.get(&object) {
                Some(found) => (200, found.clone()),
                None if is_collection(path) => {
                    let plural = path.rsplit('/').next().unwrap();
                    let of = |at: &&String| {
                        at.starts_with(&format!("{path}/"))
                            || at.contains("/namespaces/")
                                && !path.contains("/namespaces/")
                                && at.contains(&format!("/{plural}/"))
                    };
                    let parameter = |name: &str| query.split('&').find_map(|pair| pair.strip_prefix(name));
                    // The token is the number of objects that other pages have had.
                    let begin = parameter("continue=").and_then(|token| token.parse().ok()).unwrap_or(0);
                    let limit = parameter("limit=").and_then(|limit| limit.parse().ok()).unwrap_or(usize::MAX);
                    let all = state.objects.iter().filter(|(at, _)| of(at)).map(|(_, one)| one);
                    let mut items: Vec<Value> = all.skip(begin).take(limit.saturating_add(1)).cloned().collect();
                    let next = if items.len() > limit { (begin + limit).to_string() } else { String::new() };
                    items.truncate(limit);
                    state.max_listed = state.max_listed.max(items.len());
                    let metadata = json!({"resourceVersion": state.version.to_string(), "continue": next});
                    (200, json!({"metadata": metadata, "items": items}))
                }
                None => error_response(404, "not found"),
            },
            Method::POST if query.contains("dryRun=All") => (201, body.clone()),
            Method::POST => {
                let generated = body["metadata"]["generateName"].as_str().map(|one| format!("{one}{}", state.version));
                let name = body["metadata"]["name"].as_str().or(generated.as_deref()).unwrap_or_default();
                let at = format!("{path}/{name}");
                if state.objects.contains_key(&at) {
                    return error_response(409, "already exists");
                }
                let mut made = body.clone();
                state.version += 1;
                made["metadata"]["resourceVersion"] = json!(state.version.to_string());
                made["metadata"]["name"] = json!(name);
                made["metadata"].as_object_mut().unwrap().retain(|_, value| !value.is_null());
                made["metadata"]["uid"] = json!(format!("uid-{}", state.version));
                state.objects.insert(at, made.clone());
                (201, made)
            }
            Method::PUT | Method::PATCH => {
                let Some(found) = state.objects.get(&object).cloned() else {
                    return error_response(404, "not found");
                };
                let version = &body["metadata"]["resourceVersion"];
                if *method == Method::PUT && *version != found["metadata"]["resourceVersion"] {
                    return error_response(409, "the object has been modified");
                }
                let mut changed = if *method == Method::PUT { body.clone() } else { found };
                if *method == Method::PATCH {
                    merge(&mut changed, body);
                }
                state.version += 1;
                changed["metadata"]["resourceVersion"] = json!(state.version.to_string());
                state.objects.insert(object, changed.clone());
                (200, changed)
            }
            _ => error_response(405, "method not allowed"),
        }
    }
}

fn is_collection(path: &str) -> bool {
    let parts: Vec<&str> = path.trim_matches('/').split('/').collect();
    match parts.iter().position(|part| *part == "namespaces") {
        Some(at) => parts.len() == at + 3,
        None => parts.len() == if parts.first() == Some(&"api") { 3 } else { 4 },
    }
}

fn error_response(code: u16, message: &str) -> (u16, Value) {
    (code, json!({"kind": "Status", "message": message, "code": code}))
}

/// RFC 7386.
fn merge(into: &mut Value, patch: &Value) {
    let Value::Object(patch) = patch else {
        *into = patch.clone();
        return;
    };
    if !into.is_object() {
        *into = json!({});
    }
    for (key, value) in patch {
        if value.is_null() {
            into.as_object_mut().unwrap().remove(key);
        } else {
            merge(&mut into[key.as_str()], value);
        }
    }
}

pub(crate) async fn respond(objects: FakeApiObjects, request: Request<Bytes>) -> HttpResponse {
    let (head, body) = request.into_parts();
    let query = head.uri.query().unwrap_or_default().to_owned();
    let body = serde_json::from_slice(&body).unwrap_or_default();
    let (code, response) = objects.response_to(&head.method, head.uri.path(), &query, &body);
    let bytes = match &response {
        Value::String(lines) => {
            // A watch sends the new objects after a tenth of a second, and ends.
            tokio::time::sleep(Duration::from_millis(100)).await;
            let newline = if lines.is_empty() { "" } else { "\n" };
            format!("{lines}{newline}").into_bytes()
        }
        response => serde_json::to_vec(response).unwrap(),
    };
    let mut answer = Response::new(Full::new(Bytes::from(bytes)));
    *answer.status_mut() = StatusCode::from_u16(code).unwrap();
    // As a webhook that warns about this object.
    if let Some(warning) = response.pointer("/metadata/annotations/warning") {
        answer.headers_mut().insert("warning", format!("299 - {warning}").parse().unwrap());
    }
    answer
}

/// Serves `objects` on loopback, and writes a service account's `token`, `ca.crt` and `namespace` into `folder`.
pub(crate) fn serve(objects: &FakeApiObjects, folder: &Path, namespace: &str) -> FakeApiServer {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let ca = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    let key = KeyPair::generate().unwrap();
    let leaf = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap().signed_by(&key, &ca).unwrap();
    std::fs::write(folder.join("ca.crt"), ca.pem()).unwrap();
    std::fs::write(folder.join("token"), "the-signers-token").unwrap();
    std::fs::write(folder.join("namespace"), namespace).unwrap();
    let key = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
    let config = ServerConfig::builder_with_provider(kraftlet::pki::crypto_provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![leaf.der().clone()], key)
        .unwrap();
    let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    listener.set_nonblocking(true).unwrap();
    let port = listener.local_addr().unwrap().port();
    let (end, ended) = watch::channel(());
    let (_, tls) = watch::channel(Arc::new(config));
    let objects = objects.clone();
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let listener = TcpListener::from_std(listener).unwrap();
            let port = HttpPort {
                listener,
                response_timeout: Duration::from_secs(10),
                limits: ConnectionLimits {
                    connections: 64,
                    body_bytes: 1 << 20,
                    all_body_bytes: 64 << 20,
                    idle_timeout: Duration::from_secs(100),
                },
                encryption: PortTls::Required(tls, HandshakeLimiter::new(SERVICE_RATES)),
            };
            network::serve(port, move |request| respond(objects.clone(), request), ended).await;
        });
    });
    FakeApiServer { port, _end: end }
}
