//! Concurrent requests within one job.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;

/// Runs up to `limit` of the futures at a time, and returns their results in order.
pub async fn join_all<F: Future>(futures: Vec<F>, limit: usize) -> Vec<F::Output> {
    assert!(limit > 0, "at least one future runs at a time");
    let mut waiting = futures.into_iter().enumerate();
    let mut running: Vec<(usize, Pin<Box<F>>)> = Vec::new();
    let mut results = BTreeMap::new();
    poll_fn(|context| {
        loop {
            let free = limit - running.len();
            running.extend(waiting.by_ref().take(free).map(|(index, future)| (index, Box::pin(future))));
            let before = running.len();
            running.retain_mut(|(index, future)| match future.as_mut().poll(context) {
                Poll::Ready(result) => {
                    results.insert(*index, result);
                    false
                }
                Poll::Pending => true,
            });
            match running.len() {
                _ if before == 0 => return Poll::Ready(()),
                left if left == before => return Poll::Pending,
                _ => {}
            }
        }
    })
    .await;
    results.into_values().collect()
}
