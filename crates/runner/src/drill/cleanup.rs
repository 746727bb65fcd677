//! Removes the clients' data from a system that outlives the drill, unless the drill failed.
//!
//! This happens before the target is restored and before the teardown, because the nodes may be unreachable afterwards.
//! So the record is judged here, although the report judges it again.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};

use super::event::Event;
use super::{Drill, HISTORY_FILE};
use firedrill_check::history::{End, Record, file};
use firedrill_workload::client::Driver;

/// Time limit of the removal.
const LIMIT: Duration = Duration::from_secs(30);
/// How often the removal is tried, and the pause in between.
const ATTEMPTS: usize = 3;
const PAUSE: Duration = Duration::from_secs(1);

/// Returns whether a check fails a record. The data of such a drill is evidence, and stays.
#[derive(Clone)]
pub struct Cleanup(pub Arc<dyn Fn(&Record) -> bool + Send + Sync>);

impl fmt::Debug for Cleanup {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("Cleanup")
    }
}

impl Drill {
    /// Removes the data if the options say so, and reports the result. `aborted`: why the drill ended early.
    pub(super) async fn clean_up(&self, driver: &dyn Driver, aborted: Option<String>) {
        let Some((Cleanup(fails), data)) = self.options.cleanup.clone().zip(driver.data()) else {
            return;
        };
        let history = self.options.folder.join(HISTORY_FILE);
        let end = End { at: self.clock.now(), aborted, left_behind: vec![] };
        let judge = move || {
            let record = file::read(&history).map_err(|e| e.to_string())?;
            match fails(&Record { end: Some(end), ..record }) {
                true => Err("the drill failed".to_string()),
                false => Ok(()),
            }
        };
        let removal = async {
            tokio::task::spawn_blocking(judge).await.map_err(|e| e.to_string())??;
            remove(driver).await
        };
        let removed = tokio::select! {
            biased;
            () = self.stop.hard.cancelled() => Err(super::stages::INTERRUPTED.into()),
            removed = removal => removed,
        };
        self.tell(Event::CleanedUp { data, kept: removed.err() });
    }
}

async fn remove(driver: &dyn Driver) -> Result<(), String> {
    let deadline = Instant::now() + LIMIT;
    let mut attempts = 0;
    loop {
        attempts += 1;
        match timeout_at(deadline, driver.remove_data()).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(_)) if attempts < ATTEMPTS => sleep(PAUSE).await,
            Ok(Err(why)) => return Err(format!("the removal failed: {why}")),
            Err(_) => return Err(format!("the removal took more than {} s", LIMIT.as_secs())),
        }
    }
}
