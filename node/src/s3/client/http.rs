//! Sends requests within time limits, and retries them with backoff.
//!
//! The library's own retries are off. They would miss the lists, and transient errors with the
//! status 400, such as `RequestTimeout`.

use std::num::NonZeroU32;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::stream::try_unfold;
use http_body_util::{BodyExt as _, Limited, StreamBody};
use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use object_store::aws::AmazonS3Builder;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpResponseBody, HttpService,
};
use object_store::{ClientOptions, RetryConfig};
use tokio::time::{Instant, sleep};

use super::failure::{Failure, cause};
use super::route::{Routes, broken, within};
use crate::s3::variable;

/// The pauses between these add up to 8 to 16 s, well within a backup's time limit for a page.
const ATTEMPTS: u32 = 8;
const FIRST_PAUSE: Duration = Duration::from_millis(200);
const LONGEST_PAUSE: Duration = Duration::from_secs(5);
/// Retries also end after this many times the time limit of one attempt.
const TIMEOUTS: u32 = 3;
/// Time limit for a reply, and for each further chunk of it.
const SILENCE: Duration = Duration::from_secs(30);
/// A body adds the time that it takes at this rate.
const SLOWEST_BYTES_PER_S: u64 = 256 << 10;
/// Largest reply that is no object. A page of a list has 1,000 keys of up to 1 KB.
const TEXT_BYTES: usize = 8 << 20;

#[derive(Clone, Debug)]
pub(super) struct Transport {
    routes: Routes,
    attempts: u32,
}

/// Marks a request whose reply is passed on as it arrives. Other replies are read whole first.
#[derive(Clone, Copy)]
pub(super) struct Streamed;

impl Transport {
    pub(super) fn from_variables() -> Result<Self, Failure> {
        let attempts = variable("AWS_MAX_ATTEMPTS")
            .map_or(Ok(ATTEMPTS), |text| text.parse().map(NonZeroU32::get))
            .map_err(|_| Failure::new("AWS_MAX_ATTEMPTS is not a positive number"))?;
        Ok(Self { routes: Routes::from_variables(), attempts })
    }

    pub(super) fn without_proxy(&self) -> Self {
        Self { routes: self.routes.without_proxy(), ..*self }
    }

    pub(super) fn stop_retrying(&mut self) {
        self.attempts = 1;
    }

    /// The beginning of every client of the library. It has no address of instance metadata, and
    /// needs no name of a bucket, because that is in the endpoint.
    pub(super) fn builder(&self, region: &str) -> AmazonS3Builder {
        AmazonS3Builder::new()
            .with_http_connector(self.clone())
            .with_retry(RetryConfig { max_retries: 0, ..RetryConfig::default() })
            .with_metadata_endpoint("")
            .with_bucket_name("")
            .with_region(region)
    }

    /// Returns a reply that reports no error.
    pub(super) async fn send(&self, request: HttpRequest) -> Result<HttpResponse, Failure> {
        let bytes = request.body().content_length() as u64;
        let limit = SILENCE + Duration::from_secs(bytes / SLOWEST_BYTES_PER_S);
        let deadline = Instant::now() + TIMEOUTS * limit;
        let mut pause = FIRST_PAUSE;
        for _ in 1..self.attempts {
            match self.attempt(request.clone(), limit).await {
                Err(failure) if failure.is_transient && Instant::now() < deadline => {}
                outcome => return outcome,
            }
            sleep(with_jitter(pause)).await;
            pause = LONGEST_PAUSE.min(2 * pause);
        }
        self.attempt(request, limit).await
    }

    async fn attempt(
        &self,
        request: HttpRequest,
        limit: Duration,
    ) -> Result<HttpResponse, Failure> {
        let route = self.routes.to(request.uri())?;
        let peer = route.to_string();
        let is_streamed = request.extensions().get::<Streamed>().is_some();
        let reply = within(limit, route.send(request)).await;
        let (head, body) = reply.map_err(|it| Failure::of_connection(&peer, &it))?.into_parts();
        let body = with_time_limit(body, peer);
        if is_streamed && head.status.is_success() {
            return Ok(HttpResponse::from_parts(head, body));
        }
        let text = match Limited::new(body, TEXT_BYTES).collect().await {
            Ok(text) => text.to_bytes(),
            Err(error) => {
                return Err(cause(&*error).downcast_ref().cloned().unwrap_or_else(Failure::not_s3));
            }
        };
        match Failure::of_reply(head.status, &text) {
            Some(failure) => Err(failure.through(route.proxy())),
            None => Ok(HttpResponse::from_parts(head, text.into())),
        }
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        move_action_into_body(&mut request);
        Ok(self.send(request).await?)
    }
}

/// The library puts a request to STS into the query, where access logs would keep its token.
/// Amazon's clients send a form, and some servers understand only that.
fn move_action_into_body(request: &mut HttpRequest) {
    const FORM: HeaderValue = HeaderValue::from_static("application/x-www-form-urlencoded");
    if let Some((endpoint, query)) = request.uri().to_string().split_once('?')
        && query.starts_with("Action=")
    {
        *request.uri_mut() = endpoint.parse().expect("a URL needs no query");
        *request.body_mut() = query.to_owned().into();
        request.headers_mut().insert(CONTENT_TYPE, FORM);
    }
}

/// Between half of a pause and all of it, so that nodes do not retry in step.
fn with_jitter(pause: Duration) -> Duration {
    pause * (50 + getrandom::u32().unwrap_or(0) % 51) / 100
}

/// The same body, which fails if the peer falls silent.
fn with_time_limit(body: Incoming, peer: String) -> HttpResponseBody {
    let frames = try_unfold((body, peer), |(mut body, peer)| async move {
        let next = within(SILENCE, async { body.frame().await.transpose().map_err(broken) });
        let frame = next.await.map_err(|error| Failure::of_connection(&peer, &error))?;
        Ok(frame.map(|frame| (frame, (body, peer))))
    });
    HttpResponseBody::new(StreamBody::new(frames))
}
