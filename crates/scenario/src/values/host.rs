//! The names and addresses of hosts that are not nodes.

use crate::error::ValueError;

/// Checks that the text is a valid host name (RFC 1123) or address. The host is only resolved when the fault is
/// injected.
pub fn validate_host(text: &str) -> Result<(), ValueError> {
    let label = |label: &str| {
        let plain = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
        (1..=63).contains(&label.len()) && label.chars().all(plain)
    };
    let name = text.len() <= 253 && text.trim_end_matches('.').split('.').all(label);
    if name || text.parse::<std::net::IpAddr>().is_ok() {
        Ok(())
    } else {
        Err(ValueError::InvalidHost(text.into()))
    }
}
