//! Reads the architecture and the dynamic loader of an ELF file. Pure.

use object::LittleEndian;
use object::elf::{EM_AARCH64, EM_X86_64, FileHeader64};
use object::read::elf::{FileHeader, ProgramHeader};

use super::ImageError;

type Header = FileHeader64<LittleEndian>;

/// Parses the header of a 64-bit little-endian ELF file.
fn header(elf: &[u8]) -> Result<&Header, ImageError> {
    let header = Header::parse(elf).ok().filter(|header| header.endian().is_ok());
    header.ok_or(ImageError::NotElf)
}

/// Returns the architecture of a binary, as named in images (GOARCH).
pub(super) fn architecture(elf: &[u8]) -> Result<&'static str, ImageError> {
    match header(elf)?.e_machine(LittleEndian) {
        EM_X86_64 => Ok("amd64"),
        EM_AARCH64 => Ok("arm64"),
        other => Err(ImageError::UnsupportedMachine(other.0)),
    }
}

/// Returns the dynamic loader of a binary (`PT_INTERP`, elf(5)); `None` if the binary is static.
pub(super) fn loader(elf: &[u8]) -> Result<Option<String>, ImageError> {
    let segments =
        header(elf)?.program_headers(LittleEndian, elf).map_err(ImageError::InvalidHeaders)?;
    for segment in segments {
        if let Some(loader) =
            segment.interpreter(LittleEndian, elf).map_err(ImageError::InvalidHeaders)?
        {
            return Ok(Some(String::from_utf8_lossy(loader).into_owned()));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loader_is_read_from_dynamic_binaries_alone() {
        let test_binary = std::fs::read(std::env::current_exe().unwrap()).unwrap();
        assert_eq!(
            loader(&test_binary).unwrap(),
            None,
            "the test binary is linked as the binary is"
        );
        let shell = std::fs::read("/bin/sh").unwrap();
        let named = loader(&shell).unwrap().expect("/bin/sh is linked dynamically");
        assert!(std::path::Path::new(&named).is_file(), "{named}");
        assert!(matches!(loader(b"#!/bin/sh\n"), Err(ImageError::NotElf)));
        let mut broken = test_binary[..64].to_vec();
        broken[32..40].copy_from_slice(&u64::MAX.to_le_bytes());
        let result = loader(&broken);
        assert!(
            matches!(result, Err(ImageError::InvalidHeaders(_))),
            "its headers lie beyond the file"
        );
    }
}
