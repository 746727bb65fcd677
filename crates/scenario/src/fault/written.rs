//! Writes a fault as a scenario has it.

use serde::Deserialize;
use serde_json::Value;

use super::Spec;

impl Spec {
    /// The value of `inject`, without the fields that have their default.
    pub fn to_value(&self) -> Value {
        let mut whole = serde_json::to_value(self).unwrap_or_default();
        let name = self.name();
        let fields: Vec<String> =
            whole[name].as_object().into_iter().flat_map(|all| all.keys().cloned()).collect();
        for field in fields {
            let mut shorter = whole.clone();
            if let Some(fields) = shorter[name].as_object_mut() {
                fields.remove(&field);
            }
            if whole[name][&field].is_null()
                || Spec::deserialize(&shorter).is_ok_and(|it| it == *self)
            {
                whole = shorter;
            }
        }
        whole
    }
}
