//! The sentence about a cycle of transactions.

/// Says that the transactions have no valid order.
pub fn sentence(anomaly: &str, transactions: &[&str]) -> String {
    let all = transactions.join(", ");
    format!("{anomaly}: each of {all} must come before the next one, and the last before the first")
}
