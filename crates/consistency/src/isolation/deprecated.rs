//! Former names of public items, kept for compatibility.

use super::{Anomaly, Evidence, Level, Model, VerdictReason};
use crate::explanation::Explanation;
use firedrill_record::history::transactions::Transactions;

impl Anomaly {
    /// The former name of [`Anomaly::from_name`].
    #[deprecated(note = "renamed to `from_name`")]
    pub fn of(name: &str) -> Option<Anomaly> {
        Anomaly::from_name(name)
    }

    /// The former name of [`Anomaly::describe`].
    #[deprecated(note = "renamed to `describe`")]
    pub fn told(self) -> String {
        self.describe()
    }
}

impl Model {
    /// The former name of [`Model::from_name`].
    #[deprecated(note = "renamed to `from_name`")]
    pub fn of(name: &str) -> Option<Model> {
        Model::from_name(name)
    }
}

impl Level {
    /// The former name of [`Level::from_name`].
    #[deprecated(note = "renamed to `from_name`")]
    pub fn of(name: &str) -> Option<Level> {
        Level::from_name(name)
    }
}

impl Evidence {
    /// The former name of [`Evidence::describe`].
    #[deprecated(note = "renamed to `describe`")]
    pub fn words(&self, history: &Transactions) -> Vec<String> {
        self.describe(history)
    }

    /// The former name of [`Evidence::explanation`].
    #[deprecated(note = "renamed to `explanation`")]
    pub fn drawn(&self, history: &Transactions) -> Option<Explanation> {
        self.explanation(history)
    }
}

impl VerdictReason {
    /// The former name of [`VerdictReason::describe`].
    #[deprecated(note = "renamed to `describe`")]
    pub fn words(&self, history: &Transactions) -> String {
        self.describe(history)
    }
}
