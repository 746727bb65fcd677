//! Former names of public items, kept for compatibility.

use super::{Guarantee, Outcome};
use crate::Names;

impl Guarantee {
    /// The former name of [`Guarantee::from_name`].
    #[deprecated(note = "renamed to `from_name`")]
    pub fn of(name: &str) -> Option<Guarantee> {
        Guarantee::from_name(name)
    }
}

impl Outcome {
    /// The former name of [`Outcome::describe`].
    #[deprecated(note = "renamed to `describe`")]
    pub fn words(&self, names: &Names) -> String {
        self.describe(names)
    }
}
