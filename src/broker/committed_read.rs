//! Reads a leader's local batches together with their aborted transactions, for the node's own use.
//!
//! The list is taken first, because compaction may drop an abort as soon as it has removed the batches.

use super::continuation::context_call;
use super::{Callback, Cx, ReadFailure, ReadResult, map};
use kq_base::event::{AbortSearch, QueryResult, Read, StorageQuery};
use kq_base::types::{ErrorCode, Offset, ProducerId};
use kq_remote::RemoteRead;
use kq_replica::Leader;

pub(crate) fn read_with_aborts(cx: &mut Cx<'_, '_>, leader: &Leader, read: Read, operation: Callback<ReadResult>) {
    if let Some(aborted) = leader.producers().aborted(read.offset, read.upto) {
        return read_batches(cx, read, aborted, operation);
    }
    let search = AbortSearch { log: read.log, offsets: read.offset..read.upto, count_max: usize::MAX };
    let searched = context_call(move |cx, result: QueryResult| {
        let QueryResult::Aborts(mut found) = result else { unreachable!("{result:?} answers another query") };
        match found.pop().expect("the search has a result") {
            Ok(found) => read_batches(cx, read, found.aborted, operation),
            Err(error) => cx.complete(operation, Err(ReadFailure::Failed(error.code))),
        }
    });
    cx.query_storage_then(StorageQuery::Aborts(vec![search]), searched);
}

fn read_batches(cx: &mut Cx<'_, '_>, read: Read, aborted: Vec<(ProducerId, Offset)>, operation: Callback<ReadResult>) {
    let operation = map(operation, move |result: QueryResult| match result {
        QueryResult::Content(Ok(batches)) => Ok(RemoteRead { batches, aborted }),
        QueryResult::Content(Err(error)) => Err(ReadFailure::Failed(error.code)),
        _ => Err(ReadFailure::Failed(ErrorCode::UnknownServerError)),
    });
    cx.query_storage_then(StorageQuery::Content(read), operation);
}
