//! A probe whose URL, address or command has placeholders for nodes. Their addresses are known only after the start,
//! and may change.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures::future::BoxFuture;
use parking_lot::Mutex;

use crate::error::{Cause, GroupError};
use firedrill_probe::{Error, Probe, Reading};
use firedrill_record::history::Timing;

/// Fills the current addresses into these texts.
type Fill = Box<dyn Fn(&[String]) -> Result<Vec<String>, GroupError> + Send + Sync>;
/// Creates the probe for these texts.
type Create = Box<dyn Fn(Vec<String>) -> Result<Arc<dyn Probe>, Cause> + Send + Sync>;

pub(super) struct NodeProbe {
    /// The texts as they are written.
    texts: Vec<String>,
    fill: Fill,
    create: Create,
    current: Mutex<Current>,
    have_faults_started: AtomicBool,
}

/// The probe for the latest addresses.
struct Current {
    texts: Vec<String>,
    probe: Arc<dyn Probe>,
}

impl NodeProbe {
    /// Fails if the probe cannot work with any address.
    pub fn new(texts: Vec<String>, fill: Fill, create: Create) -> Result<NodeProbe, Cause> {
        let current = Current { texts: texts.clone(), probe: create(texts.clone())? }.into();
        Ok(NodeProbe { texts, fill, create, current, have_faults_started: false.into() })
    }

    fn latest(&self) -> Arc<dyn Probe> {
        self.current.lock().probe.clone()
    }

    fn update(&self) -> Result<Arc<dyn Probe>, Error> {
        let mut current = self.current.lock();
        match (self.fill)(&self.texts) {
            Ok(texts) if texts != current.texts => {
                let probe = (self.create)(texts.clone());
                let probe = probe.map_err(|error| Error::Placeholder(error.to_string()))?;
                if self.have_faults_started.load(Ordering::Relaxed) {
                    probe.mark_faults_started();
                }
                *current = Current { texts, probe };
            }
            Err(error) if current.texts == self.texts => {
                return Err(Error::Placeholder(error.to_string()));
            }
            // A node that is down has no address, so its last one is probed.
            Ok(_) | Err(_) => {}
        }
        Ok(current.probe.clone())
    }
}

impl fmt::Debug for NodeProbe {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        self.latest().fmt(f)
    }
}

impl Probe for NodeProbe {
    fn sample(&self) -> BoxFuture<'_, Result<Reading, Error>> {
        Box::pin(async { self.update()?.sample().await })
    }

    fn mark_faults_started(&self) {
        self.have_faults_started.store(true, Ordering::Relaxed);
        self.latest().mark_faults_started();
    }

    fn mark_fault(&self, is_active: bool) {
        self.latest().mark_fault(is_active);
    }

    fn estimated_timing(&self) -> Timing {
        self.latest().estimated_timing()
    }

    fn timing(&self) -> BoxFuture<'_, Option<Timing>> {
        Box::pin(async { self.update().ok()?.timing().await })
    }
}
