//! Parses the addresses of a frame.

use std::net::{IpAddr, SocketAddr};

/// Offset of an Ethernet frame's payload.
pub(super) const HEADER: usize = 14;

/// Returns the source and destination of an IPv4 or IPv6 frame. The ports mean something only for TCP and UDP.
pub(super) fn addresses(frame: &[u8]) -> Option<[SocketAddr; 2]> {
    let v4 = |at: usize| Some(<[u8; 4]>::try_from(frame.get(at..at + 4)?).ok()?.into());
    let v6 = |at: usize| Some(<[u8; 16]>::try_from(frame.get(at..at + 16)?).ok()?.into());
    let ([from, to], length): ([IpAddr; 2], _) = match frame.get(12..=HEADER)? {
        [0x08, 0x00, first] => ([v4(26)?, v4(30)?], usize::from(first & 0x0f) * 4),
        [0x86, 0xdd, _] => ([v6(22)?, v6(38)?], 40),
        _ => return None,
    };
    let [a, b, c, d] =
        frame.get(HEADER + length..).and_then(<[u8]>::first_chunk).copied().unwrap_or_default();
    Some(
        [(from, [a, b]), (to, [c, d])]
            .map(|(ip, port)| (ip.to_canonical(), u16::from_be_bytes(port)).into()),
    )
}

/// Returns the destination hardware address.
pub(super) fn receiver(frame: &[u8]) -> Option<[u8; 6]> {
    frame.get(..6)?.try_into().ok()
}

/// Returns the source hardware address.
pub(super) fn sender(frame: &[u8]) -> Option<[u8; 6]> {
    frame.get(6..12)?.try_into().ok()
}

/// Flips the bit at this fraction of the payload. The Ethernet header stays intact, so the corrupted frame is still
/// delivered.
pub(super) fn flip(frame: &mut [u8], at: f64) {
    let Some(payload) = frame.get_mut(HEADER..).filter(|payload| !payload.is_empty()) else {
        return;
    };
    let bit = ((payload.len() * 8) as f64 * at) as usize;
    if let Some(byte) = payload.get_mut(bit / 8) {
        *byte ^= 1 << (bit % 8);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn flip_changes_one_bit_after_the_header(
            mut frame in prop::collection::vec(any::<u8>(), 15..200), at in 0.0..1.0_f64,
        ) {
            let before = frame.clone();
            flip(&mut frame, at);
            let bits: u32 = frame.iter().zip(&before).map(|(a, b)| (a ^ b).count_ones()).sum();
            prop_assert_eq!(bits, 1);
            prop_assert_eq!(&frame[..HEADER], &before[..HEADER]);
        }

        #[test]
        fn any_bytes_are_read_without_panic(mut bytes: Vec<u8>, at in 0.0..1.0_f64) {
            let _ = (addresses(&bytes), sender(&bytes), receiver(&bytes));
            flip(&mut bytes, at);
        }
    }
}
