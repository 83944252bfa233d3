//! The HTTP layer below `object_store`, for the handling of requests that the library has no option for.

use futures::future::BoxFuture;
use hyper::StatusCode;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService, ReqwestConnector,
};
use std::time::Duration;

/// GCS and R2 allow one write per second to a name. The library's own retries can all fall within that second.
const THROTTLE_PAUSE: Duration = Duration::from_millis(1100);

#[derive(Clone, Debug)]
pub(super) struct Connector;

#[derive(Debug)]
struct Transport {
    client: HttpClient,
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(Transport { client: ReqwestConnector::default().connect(options)? }))
    }
}

impl HttpService for Transport {
    // This is the signature that `async_trait` generates.
    fn call<'a, 'future>(&'a self, request: HttpRequest) -> BoxFuture<'future, Result<HttpResponse, HttpError>>
    where
        'a: 'future,
        Self: 'future,
    {
        Box::pin(async move {
            let response = self.client.execute(request.clone()).await?;
            if response.status() != StatusCode::TOO_MANY_REQUESTS {
                return Ok(response);
            }
            drop(response);
            tokio::time::sleep(THROTTLE_PAUSE).await;
            self.client.execute(request).await
        })
    }
}
