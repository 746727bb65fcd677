//! Parses the vDSO: an ELF image with the kernel's time functions, which the kernel maps into every process
//! (vdso(7)). Finds the functions and the unused space after the image.
//!
//! Invariant: the image is read once, from an unmodified process. All other processes are compared with it.

use std::ops::Range;

use crate::error::VdsoError;
use object::elf;
use object::read::elf::{ElfFile64, FileHeader, ProgramHeader};
use object::{Object, ObjectSection, ObjectSymbol};

/// A vDSO image and its relevant parts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Vdso {
    /// All mapped bytes.
    pub bytes: Vec<u8>,
    /// The code.
    pub text: Range<usize>,
    /// `__vdso_clock_gettime`.
    pub clock_gettime: Range<usize>,
    /// `__vdso_gettimeofday`, where the kernel has it.
    pub gettimeofday: Option<Range<usize>>,
    /// `__vdso_time`, where the kernel has it.
    pub time: Option<Range<usize>>,
    /// Unused space after the image's last content.
    pub room: Range<usize>,
    /// Unused space after the last loaded segment. It includes headers that only debuggers read.
    pub wider_room: Range<usize>,
}

impl Vdso {
    /// Parses an image. The error names the missing or unexpected part.
    pub fn parse(bytes: Vec<u8>) -> Result<Vdso, VdsoError> {
        let file =
            ElfFile64::<object::Endianness>::parse(&*bytes).map_err(VdsoError::InvalidElf)?;
        let endian = file.endian();
        let header = file.elf_header();
        if header.e_machine.get(endian) != elf::EM_X86_64 {
            return Err(VdsoError::Architecture);
        }
        let text = file.section_by_name(".text").ok_or(VdsoError::Missing(".text"))?;
        let text = span(text.address(), text.size(), bytes.len())?;
        let function = |name: &str| {
            let symbol = file.dynamic_symbols().find(|symbol| symbol.name() == Ok(name));
            symbol.map(|s| span(s.address(), s.size(), bytes.len())).transpose()
        };
        let ends = header.program_headers(endian, &*bytes).map_err(VdsoError::InvalidElf)?.iter();
        let ends = ends.filter(|segment| segment.p_type(endian) == elf::PT_LOAD);
        let loaded = ends.map(|s| s.p_offset(endian).saturating_add(s.p_filesz(endian))).max();
        let loaded = usize::try_from(loaded.unwrap_or(u64::MAX)).unwrap_or(usize::MAX);
        let headers = header.e_shoff.get(endian).saturating_add(
            u64::from(header.e_shentsize.get(endian)) * u64::from(header.e_shnum.get(endian)),
        );
        let contents = file.sections().filter_map(|s| s.file_range());
        let contents = contents.map(|(start, size)| start.saturating_add(size)).max().unwrap_or(0);
        let all = usize::try_from(headers.max(contents)).unwrap_or(usize::MAX).max(loaded);
        let space_after =
            |end: usize| end.min(bytes.len()).next_multiple_of(64).min(bytes.len())..bytes.len();
        Ok(Vdso {
            clock_gettime: function("__vdso_clock_gettime")?
                .ok_or(VdsoError::Missing("__vdso_clock_gettime"))?,
            gettimeofday: function("__vdso_gettimeofday")?,
            time: function("__vdso_time")?,
            room: space_after(all),
            wider_room: space_after(loaded),
            text,
            bytes,
        })
    }
}

/// Returns a range of the image. In a vDSO, addresses equal file offsets.
fn span(start: u64, size: u64, image_size: usize) -> Result<Range<usize>, VdsoError> {
    let part = usize::try_from(start).ok().zip(usize::try_from(start.saturating_add(size)).ok());
    match part {
        Some((start, end)) if start < end && end <= image_size => Ok(start..end),
        _ => Err(VdsoError::OutOfBounds { start, size, image_size }),
    }
}
