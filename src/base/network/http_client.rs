//! The HTTP client for agents and the signer.
//!
//! `src/kubernetes/api_client.rs` has its own connections, because it needs a pool, watches and upgrades to WebSocket.
//!
//! Sends one request on a connection, and reads a response of limited size. The caller sets the deadline.
//!
//! This file does I/O.

use std::pin::pin;

use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Body, Bytes};
use hyper::client::conn::http1;
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use tower::BoxError;

use crate::base::network::http_server::server::{MAX_HEADER_BYTES, MAX_HEADERS};
use crate::base::network::tcp::ByteStream;

/// Returns the status and the body. It is an error if the response is not HTTP, is incomplete, or has a body of more
/// than `max_bytes`.
pub async fn exchange(
    stream: Box<dyn ByteStream>,
    request: Request<Full<Bytes>>,
    max_bytes: usize,
) -> Result<(StatusCode, Bytes), BoxError> {
    let mut builder = http1::Builder::new();
    builder.max_buf_size(MAX_HEADER_BYTES).max_headers(MAX_HEADERS);
    let (mut sender, connection) = builder.handshake(TokioIo::new(stream)).await?;
    let mut exchange = pin!(async {
        let response = sender.send_request(request).await?;
        Ok((response.status(), read_body(response.into_body(), max_bytes).await?))
    });
    tokio::select! {
        response = exchange.as_mut() => response,
        // The data received before the connection ended may still be a complete response.
        _ = connection => exchange.await,
    }
}

/// Reads a body of at most `max_bytes`. Each chunk is copied and released at once: if they were kept until the end, a
/// body in chunks of one byte would take 40 times its size.
async fn read_body(
    body: impl Body<Data = Bytes, Error: Into<BoxError>> + Unpin,
    max_bytes: usize,
) -> Result<Bytes, BoxError> {
    let mut body = Limited::new(body, max_bytes);
    let mut bytes = Vec::new();
    while let Some(frame) = body.frame().await {
        if let Ok(data) = frame?.into_data() {
            bytes.extend_from_slice(&data);
        }
    }
    Ok(bytes.into())
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::pin::Pin;
    use std::sync::Arc;
    use std::task::{Context, Poll};

    use hyper::body::Frame;

    use super::*;

    /// A body of chunks that all have the content `chunk`.
    struct ChunkedBody {
        chunk: Arc<[u8]>,
        remaining: usize,
    }

    impl Body for ChunkedBody {
        type Data = Bytes;
        type Error = Infallible;

        fn poll_frame(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
            assert_eq!(Arc::strong_count(&self.chunk), 1, "the previous chunk is still in memory");
            let Some(remaining) = self.remaining.checked_sub(1) else { return Poll::Ready(None) };
            self.remaining = remaining;
            Poll::Ready(Some(Ok(Frame::data(Bytes::from_owner(Arc::clone(&self.chunk))))))
        }
    }

    #[test]
    fn only_one_chunk_of_a_body_is_in_memory() {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let body = ChunkedBody { chunk: Arc::from(*b"x"), remaining: 3 };
        assert_eq!(runtime.block_on(read_body(body, 3)).unwrap(), "xxx");
    }
}
