//! Responses that begin before their result is known.
//!
//! A copy that writes the bytes again can take minutes. Clients and proxies close a connection on which nothing arrives
//! for a minute. So the response starts early, as on S3: it sends spaces while the copy runs, and ends with the
//! document. An error then arrives in that document, with status 200. SDKs look for it there.

use crate::xml::unmask_control_characters;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{self, StreamExt};
use http::{HeaderValue, Response, header};
use http_body::Frame;
use http_body_util::StreamBody;
use s3s::{Body, HttpResponse};
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::timeout;

const DECLARATION: &[u8] = b"<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n";
const SPACE: &[u8] = b" ";

/// What is sent next.
enum ResponseStage {
    Declaration(BoxFuture<'static, HttpResponse>),
    Waiting(BoxFuture<'static, HttpResponse>),
    Finished,
}

/// Returns the response of `call`. If that takes longer than `interval`, it returns an early response instead, with a
/// space in it at each interval, and in the end the document of that response.
pub(crate) async fn respond_early(
    mut call: BoxFuture<'static, HttpResponse>,
    interval: Duration,
) -> HttpResponse {
    if let Ok(response) = timeout(interval, &mut call).await {
        return response;
    }
    let pieces = stream::unfold(ResponseStage::Declaration(call), move |stage| async move {
        match stage {
            ResponseStage::Declaration(call) => Some((
                Bytes::from_static(DECLARATION),
                ResponseStage::Waiting(call),
            )),
            ResponseStage::Waiting(mut call) => match timeout(interval, &mut call).await {
                Ok(response) => {
                    log_failure(&response);
                    let document = without_declaration(unmask_control_characters(
                        response.body().bytes().unwrap_or_default(),
                    ));
                    Some((document, ResponseStage::Finished))
                }
                Err(_) => Some((Bytes::from_static(SPACE), ResponseStage::Waiting(call))),
            },
            ResponseStage::Finished => None,
        }
    });
    let frames = pieces.map(|piece| Ok::<_, Infallible>(Frame::data(piece)));
    let mut response = Response::new(Body::http_body_unsync(StreamBody::new(frames)));
    let kind = HeaderValue::from_static("application/xml");
    response.headers_mut().insert(header::CONTENT_TYPE, kind);
    response
}

fn log_failure(response: &HttpResponse) {
    if !response.status().is_success() {
        let status = response.status().as_u16();
        tracing::warn!(status, "a request failed after its response had begun");
    }
}

/// A document without its XML declaration, which was sent at the start.
fn without_declaration(document: Bytes) -> Bytes {
    let root = document.windows(2).position(|end| end == b"?>");
    document.slice(root.map_or(0, |at| at + 2)..)
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use http::StatusCode;
    use http_body_util::BodyExt;

    const INTERVAL: Duration = Duration::from_secs(20);

    async fn after(seconds: u64, status: StatusCode, root: &str) -> HttpResponse {
        let document = format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n{root}");
        let call = async move {
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            let mut response = Response::new(Body::from(document));
            *response.status_mut() = status;
            response
        };
        respond_early(call.boxed(), INTERVAL).await
    }

    async fn text(response: HttpResponse) -> String {
        let whole = BodyExt::collect(response.into_body())
            .await
            .expect("a body");
        String::from_utf8(whole.to_bytes().into()).expect("text")
    }

    /// A quick response does not change. A slow one keeps its connection alive, and is a single document, also for an
    /// error.
    /// Method: calls of several durations, in paused time.
    #[tokio::test(start_paused = true)]
    async fn slow_responses_send_spaces() {
        let quick = after(19, StatusCode::CONFLICT, "<Error></Error>").await;
        assert_eq!(quick.status(), StatusCode::CONFLICT);
        assert!(text(quick).await.ends_with("?>\n<Error></Error>"));

        let begin = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n";
        let slow = after(70, StatusCode::OK, "<CopyObjectResult/>").await;
        assert_eq!(slow.status(), StatusCode::OK);
        let expected = format!("{begin}  \n<CopyObjectResult/>");
        assert_eq!(text(slow).await, expected);

        let failed = after(30, StatusCode::SERVICE_UNAVAILABLE, "<Error></Error>").await;
        assert_eq!(failed.status(), StatusCode::OK);
        let expected = format!("{begin}\n<Error></Error>");
        assert_eq!(text(failed).await, expected);
    }
}
