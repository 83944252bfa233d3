//! Keeps ZooKeeper's responses in order while the library's task runs on another thread.

use futures::future::BoxFuture;
use std::future::poll_fn;
use std::task::Poll;

/// `FuturesUnordered` polls its futures in the order in which they were added or woken. A response that arrives before
/// its future's first poll would overtake earlier ones, so that future goes to the end of the queue once.
pub(crate) fn after_earlier_responses<'c, T: Send + 'c>(mut response: BoxFuture<'c, T>) -> BoxFuture<'c, T> {
    let mut is_first_poll = true;
    let mut early: Option<T> = None;
    Box::pin(poll_fn(move |context| {
        if let Some(output) = early.take() {
            return Poll::Ready(output);
        }
        match (response.as_mut().poll(context), std::mem::take(&mut is_first_poll)) {
            (Poll::Ready(output), true) => {
                early = Some(output);
                context.waker().wake_by_ref();
                Poll::Pending
            }
            (polled, _) => polled,
        }
    }))
}

#[cfg(test)]
mod tests {
    use super::after_earlier_responses;
    use futures::future::FutureExt;
    use futures::stream::{FuturesUnordered, StreamExt};
    use tokio::sync::oneshot;

    #[test]
    fn an_early_response_does_not_overtake() {
        let (first, first_response) = oneshot::channel::<u8>();
        let (second, second_response) = oneshot::channel::<u8>();
        let mut responses = FuturesUnordered::new();
        responses.push(after_earlier_responses(first_response.boxed()));
        assert!(responses.next().now_or_never().is_none());
        responses.push(after_earlier_responses(second_response.boxed()));
        first.send(1).unwrap();
        second.send(2).unwrap();
        assert_eq!(kq_connect::tasks::runtime().unwrap().block_on(responses.collect::<Vec<_>>()), [Ok(1), Ok(2)]);
    }
}
