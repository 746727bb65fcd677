//! How a container ended, or why it does not run. Pure.

use std::fmt;

use crate::objects::ContainerState;
use firedrill_platform::Exit;
use firedrill_platform::restore_kubernetes::DOWN_SUFFIX;

/// The reason for a container's status. It is displayed as the rest of a sentence about the container.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum StatusReason {
    /// The cluster reports none.
    #[default]
    Unknown,
    NotStarted,
    /// Has the cluster's reason and message.
    Waiting(String),
    /// `detail` has the cluster's reason and message, as the end of the sentence.
    Signaled {
        signal: i32,
        detail: String,
    },
    Exited {
        code: i32,
        detail: String,
    },
}

impl StatusReason {
    /// How a container ended, or why it waits.
    pub(crate) fn from_state(state: &ContainerState) -> Option<StatusReason> {
        if let Some(terminated) = &state.terminated {
            let reason = terminated.reason.as_deref();
            let reason = reason.filter(|reason| !matches!(*reason, "Error" | "Completed"));
            let mut detail = reason.map(|reason| format!(" ({reason})")).unwrap_or_default();
            let message = terminated.message.as_deref().map(str::trim);
            if let Some(message) = message.filter(|message| !message.is_empty()) {
                detail += &format!(": {message}");
            }
            return Some(match (terminated.exit_code, terminated.signal) {
                (_, Some(signal)) if signal > 0 => StatusReason::Signaled { signal, detail },
                (137, _) => StatusReason::Signaled { signal: 9, detail },
                (code, _) => StatusReason::Exited { code, detail },
            });
        }
        let waiting = state.waiting.as_ref()?;
        let reason = waiting.reason.clone()?;
        Some(StatusReason::Waiting(match &waiting.message {
            Some(message) => format!("{reason}: {message}"),
            None => reason,
        }))
    }

    /// The code or the signal, unless the cluster gives a further cause.
    pub(crate) fn exit(&self) -> Option<Exit> {
        match self {
            StatusReason::Signaled { signal, detail } if detail.is_empty() => {
                Some(Exit::Signal(*signal))
            }
            StatusReason::Exited { code, detail } if detail.is_empty() => Some(Exit::Code(*code)),
            _ => None,
        }
    }

    /// How the container ended, for use after "died of".
    pub(crate) fn exit_cause(&self) -> String {
        match self {
            StatusReason::Unknown => "unknown".into(),
            StatusReason::Signaled { signal, detail } => format!("signal {signal}{detail}"),
            StatusReason::Exited { code, detail } => format!("exit code {code}{detail}"),
            StatusReason::Waiting(reason) if reason.contains(DOWN_SUFFIX) => {
                "it is kept down".into()
            }
            StatusReason::NotStarted | StatusReason::Waiting(_) => self.to_string(),
        }
    }
}

impl fmt::Display for StatusReason {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        match self {
            StatusReason::Unknown => Ok(()),
            StatusReason::NotStarted => f.write_str("has not been started"),
            StatusReason::Waiting(reason) => write!(f, "waits: {reason}"),
            StatusReason::Signaled { .. } => write!(f, "ended by {}", self.exit_cause()),
            StatusReason::Exited { .. } => write!(f, "ended with {}", self.exit_cause()),
        }
    }
}
