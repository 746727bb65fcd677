//! Compares subnets in CIDR notation. Pure.

use std::net::IpAddr;

/// Whether an address is in a subnet.
pub(crate) fn contains(subnet: &str, address: IpAddr) -> bool {
    overlap(subnet, &subnet_of(address)) == Some(true)
}

/// The subnet that has only this address.
pub(crate) fn subnet_of(address: IpAddr) -> String {
    format!("{address}/{}", if address.is_ipv4() { 32 } else { 128 })
}

/// Whether two subnets have a common address. `None`: one of the texts is no subnet.
pub(crate) fn overlap(one: &str, other: &str) -> Option<bool> {
    let parse = |subnet: &str| {
        let (address, length) = subnet.split_once('/')?;
        let (bits, width) = match address.parse::<IpAddr>().ok()? {
            IpAddr::V4(v4) => (u128::from(v4.to_bits()), 32),
            IpAddr::V6(v6) => (v6.to_bits(), 128),
        };
        Some((bits, width, length.parse::<u32>().ok().filter(|length| *length <= width)?))
    };
    let (a, width, short) = parse(one)?;
    let (b, other_width, long) = parse(other)?;
    let host = width - short.min(long);
    let network = |bits: u128| bits.checked_shr(host).unwrap_or(0);
    Some(width == other_width && network(a) == network(b))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subnets_overlap_if_one_contains_the_other() {
        assert_eq!(overlap("10.1.0.0/16", "10.1.2.0/24"), Some(true));
        assert_eq!(overlap("10.1.2.0/24", "10.1.0.0/16"), Some(true));
        assert_eq!(overlap("10.1.2.0/24", "10.1.3.0/24"), Some(false));
        assert_eq!(overlap("fd00::/64", "10.1.3.0/24"), Some(false));
        assert_eq!(overlap("0.0.0.0/0", "10.1.3.0/24"), Some(true));
        assert_eq!(overlap("::/0", "fd00::/64"), Some(true));
        assert_eq!(overlap("10.1.3.0", "10.1.3.0/24"), None);
    }
}
