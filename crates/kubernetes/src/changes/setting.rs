//! A setting of a Kubernetes node or controller that a fault has changed. An autoscaler or a user may change it back,
//! which ends the fault early.
//!
//! Invariant: firedrill reports such an end, and does not apply the setting again.
//!
//! Applying it again would fight the autoscaler or the user. The target checks each setting once a second.

use parking_lot::Mutex;
use tokio::time::Instant;

/// The value that firedrill has set. The default value stands for a healthy object.
#[derive(Debug, Default)]
pub(crate) struct Setting<T> {
    /// The value of the last change, and when that succeeded. `None`: there was no change, or the last one failed.
    applied: Option<(T, Instant)>,
    /// The message about the early end of the fault.
    lapse: Option<String>,
}

/// Messages about faults that ended early, until a proof reports them.
#[derive(Debug, Default)]
pub(crate) struct Lapses(Mutex<Vec<String>>);

impl Lapses {
    pub fn add(&self, lapse: String) {
        self.0.lock().push(lapse);
    }

    pub fn take(&self) -> Vec<String> {
        std::mem::take(&mut self.0.lock())
    }
}

impl<T: Default + PartialEq> Setting<T> {
    /// Whether the last change has set this value.
    pub fn is(&self, value: &T) -> bool {
        self.applied.as_ref().is_some_and(|(applied, _)| applied == value)
    }

    /// Records a successful change.
    pub fn set(&mut self, value: T) {
        self.applied = Some((value, Instant::now()));
    }

    /// Whether a fault is in effect, as far as is known.
    pub fn is_active(&self) -> bool {
        let is_fault = self.applied.as_ref().is_some_and(|(value, _)| *value != T::default());
        is_fault && self.lapse.is_none()
    }

    /// Records whether the fault has ended. `difference` describes how the object differs from the value. `read_at` is
    /// when the object was requested: the object says nothing about a later change.
    pub fn observe(&mut self, read_at: Instant, difference: impl FnOnce(&T) -> Option<String>) {
        let Some((value, since)) = &self.applied else { return };
        if read_at < *since || !self.is_active() {
            return;
        }
        let Some(description) = difference(value) else { return };
        let after = (read_at - *since).as_secs_f64();
        let lapse = format!("the fault ended early: after {after:.1} s, {description}");
        tracing::warn!("{lapse}");
        self.lapse = Some(lapse);
    }

    /// Forgets the value when it is changed, and passes an early end on to `lapses`.
    pub fn end(&mut self, lapses: &Lapses) {
        self.applied = None;
        lapses.0.lock().extend(self.lapse.take());
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn first_difference_is_reported_with_its_time() {
        let mut setting = Setting::default();
        let lapses = Lapses::default();
        let before = Instant::now();
        tokio::time::sleep(Duration::from_secs(1)).await;
        setting.set(Some(1));
        setting.observe(before, |_| Some("outdated".into()));
        for replicas in [1, 1, 3, 1, 5] {
            tokio::time::sleep(Duration::from_secs(2)).await;
            let difference =
                |to: &Option<u32>| (*to != Some(replicas)).then(|| format!("{replicas} pods"));
            setting.observe(Instant::now(), difference);
        }
        assert!(setting.is(&Some(1)) && lapses.take().is_empty());
        setting.end(&lapses);
        assert_eq!(lapses.take(), ["the fault ended early: after 6.0 s, 3 pods"]);
        setting.set(None);
        setting.observe(Instant::now(), |_| Some("healthy".into()));
        setting.end(&lapses);
        assert!(lapses.take().is_empty());
    }
}
