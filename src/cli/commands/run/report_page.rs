//! Keeps serving the page of `--ui` after the drill, so that a slow browser and a reload still get the report.

use std::time::Duration;

use parking_lot::Mutex;

use super::signals::Signals;
use crate::cli::steering::Server;
use crate::cli::terminal;
use firedrill_text::quantity::Span;

/// How long the report is served at a terminal, where Ctrl-C can end that.
const ATTENDED_TIME: Duration = Duration::from_secs(600);
/// The same for a script, which waits for the exit code.
const UNATTENDED_TIME: Duration = Duration::from_secs(30);

/// The server of a drill that has ended.
#[derive(Debug, Default)]
pub struct ReportPage(Mutex<Option<Server>>);

impl ReportPage {
    /// Keeps a server that shows its report, if a browser has used it.
    pub async fn keep(&self, server: Server) {
        if server.had_browser() {
            *self.0.lock() = Some(server);
        } else {
            server.stop().await;
        }
    }

    /// Frees the address, for the next attempt of the drill.
    pub async fn close(&self) {
        let server = self.0.lock().take();
        if let Some(server) = server {
            server.stop().await;
        }
    }

    /// Serves the report for a while, unless a signal arrives or has arrived before.
    pub async fn serve_until(&self, signals: &mut Signals) {
        if self.0.lock().is_none() {
            return;
        }
        let time = if terminal::is_attended() { ATTENDED_TIME } else { UNATTENDED_TIME };
        let wait = async {
            terminal::say(&format!("the page shows the report for {}; Ctrl-C ends it", Span(time)));
            tokio::time::sleep(time).await;
        };
        tokio::select! {
            biased;
            _ = signals.next() => {}
            () = wait => {}
        }
        self.close().await;
    }
}
