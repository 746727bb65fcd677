//! Recognizes kernels that may not support all network faults, by their release. Pure.

/// The first Linux version on which agents support all network faults.
const COMPLETE: (u32, u32) = (5, 16);

/// Whether a kernel may lack a part of the packet filter. `release` is its name, such as `5.15.0-91-generic`. Vendors
/// add newer features to old kernels, so only an agent can test it. An unknown name counts as new.
pub fn is_old(release: &str) -> bool {
    let mut numbers = release.split(|c: char| !c.is_ascii_digit()).map_while(|n| n.parse().ok());
    let version = numbers.next().zip(numbers.next());
    version.is_some_and(|version| version < COMPLETE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_kernels_are_recognized() {
        for old in ["5.15.0-91-generic", "5.10.0-46-cloud-amd64", "4.18.0-553.el8_10.x86_64"] {
            assert!(is_old(old), "{old}");
        }
        for new in ["5.16.0", "6.1.0-50-amd64", "6.18", "", "unknown", "6"] {
            assert!(!is_old(new), "{new}");
        }
    }
}
