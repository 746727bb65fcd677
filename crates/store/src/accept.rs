//! Accepts connections until shutdown, and handles each in its own task.

use std::fmt::Display;
use std::future::Future;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;

/// The delay after a connection could not be accepted, for example because no file descriptor was free.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Calls `handle` for each connection until `stop` is cancelled, which also ends open connections. `caller` names the
/// clients in log messages.
pub(super) async fn serve<C, E>(
    listener: TcpListener,
    caller: &'static str,
    stop: CancellationToken,
    mut handle: impl FnMut(TcpStream) -> C,
) where
    C: Future<Output = Result<(), E>> + Send + 'static,
    E: Display + Send,
{
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = stop.cancelled() => return,
        };
        match accepted {
            Ok((stream, _)) => {
                let connection = handle(stream);
                let stop = stop.clone();
                tokio::spawn(async move {
                    tokio::select! {
                        result = connection => {
                            if let Err(error) = result {
                                tracing::debug!(%error, "the connection of a {caller} ended");
                            }
                        }
                        () = stop.cancelled() => {}
                    }
                });
            }
            Err(error) => {
                tracing::warn!(%error, "the connection of a {caller} was not accepted");
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }
}
