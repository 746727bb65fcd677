//! Converts logs to objects that can be checked for linearizability. This requires dense offsets, and reads that
//! return all messages from an offset to the end.

use super::error::UnsupportedPoll;
use super::{ActKind, Messages, Operation, OperationKind, Outcome};
use crate::objects::Op;
use crate::objects::models::LogCall;
use crate::objects::recorded::{History, Recorded, Source};

/// The call of an operation to a log, with its answer; `None` if it reveals nothing.
fn call(
    history: &Messages,
    operation: &Operation,
) -> Result<Option<(u32, LogCall)>, UnsupportedPoll> {
    let acts = history.acts(operation);
    let offset = |offset: Option<u64>| offset.map(|o| usize::try_from(o).unwrap_or(usize::MAX));
    match acts {
        _ if operation.outcome == Outcome::Fail || operation.does != OperationKind::Messages => {
            Ok(None)
        }
        [sent] if sent.what == ActKind::Send => {
            let answer = if operation.outcome == Outcome::Ok { offset(sent.offset) } else { None };
            Ok(Some((sent.key, LogCall::Append(sent.value, answer))))
        }
        [from, read @ ..] if from.what == ActKind::Turn && from.offset.is_some() => {
            let values = read.iter().map(|act| act.value).collect();
            let call = LogCall::From(offset(from.offset).unwrap_or(0), values);
            Ok((operation.outcome == Outcome::Ok).then_some((from.key, call)))
        }
        _ => Err(UnsupportedPoll { line: operation.line }),
    }
}

impl Messages {
    /// Converts each log to a recorded object. Fails if the history contains polls.
    pub fn objects(&self) -> Result<Vec<Recorded>, String> {
        let mut logs: Vec<(Vec<Op<LogCall>>, Vec<Source>)> = vec![Default::default(); self.keys()];
        for operation in self.operations() {
            let converted = call(self, operation).map_err(|error| error.to_string())?;
            let Some((key, call)) = converted else { continue };
            let Some((ops, sources)) = logs.get_mut(key as usize) else { continue };
            let Operation { process, line, invoked, returned, .. } = *operation;
            ops.push(Op { call, invoked, returned });
            sources.push(Source { process: process.into(), line: line as usize });
        }
        let names = self.names();
        let recorded = (0..).zip(logs).map(|(key, (ops, sources))| Recorded {
            key: (self.keys() > 1).then(|| self.key(key).to_string()),
            names: names.clone(),
            ..Recorded::new(History::Log(ops), sources)
        });
        Ok(recorded.collect())
    }
}
