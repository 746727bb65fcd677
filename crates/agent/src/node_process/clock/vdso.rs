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
        let file = Elf::parse(&*bytes).map_err(VdsoError::InvalidElf)?;
        if file.elf_header().e_machine.get(file.endian()) != elf::EM_X86_64 {
            return Err(VdsoError::Architecture);
        }
        let size = bytes.len();
        let text = file.section_by_name(".text").ok_or(VdsoError::Missing(".text"))?;
        let text = span(text.address(), text.size(), size)?;
        let loaded_end = end_of_loaded_segments(&file, &bytes)?;
        let content_end = end_of_sections(&file).max(loaded_end);
        Ok(Vdso {
            clock_gettime: find_function(&file, "__vdso_clock_gettime", size)?
                .ok_or(VdsoError::Missing("__vdso_clock_gettime"))?,
            gettimeofday: find_function(&file, "__vdso_gettimeofday", size)?,
            time: find_function(&file, "__vdso_time", size)?,
            room: space_after(content_end, size),
            wider_room: space_after(loaded_end, size),
            text,
            bytes,
        })
    }
}

/// A parsed image.
type Elf<'a> = ElfFile64<'a, object::Endianness>;

/// Returns the range of a function's code, or `None` if the image has no such function.
fn find_function(
    file: &Elf<'_>,
    name: &str,
    image_size: usize,
) -> Result<Option<Range<usize>>, VdsoError> {
    let Some(symbol) = file.dynamic_symbols().find(|symbol| symbol.name() == Ok(name)) else {
        return Ok(None);
    };
    span(symbol.address(), symbol.size(), image_size).map(Some)
}

/// Returns the offset after the last loaded segment. Without such a segment, it is `usize::MAX`, which leaves no room.
fn end_of_loaded_segments(file: &Elf<'_>, bytes: &[u8]) -> Result<usize, VdsoError> {
    let endian = file.endian();
    let segments =
        file.elf_header().program_headers(endian, bytes).map_err(VdsoError::InvalidElf)?;
    let end = segments
        .iter()
        .filter(|segment| segment.p_type(endian) == elf::PT_LOAD)
        .map(|segment| segment.p_offset(endian).saturating_add(segment.p_filesz(endian)))
        .max()
        .unwrap_or(u64::MAX);
    Ok(usize::try_from(end).unwrap_or(usize::MAX))
}

/// Returns the offset after all sections and the table of their headers.
fn end_of_sections(file: &Elf<'_>) -> usize {
    let endian = file.endian();
    let header = file.elf_header();
    let table_size =
        u64::from(header.e_shentsize.get(endian)) * u64::from(header.e_shnum.get(endian));
    let table_end = header.e_shoff.get(endian).saturating_add(table_size);
    let sections_end = file
        .sections()
        .filter_map(|section| section.file_range())
        .map(|(start, size)| start.saturating_add(size))
        .max()
        .unwrap_or(0);
    usize::try_from(table_end.max(sections_end)).unwrap_or(usize::MAX)
}

/// Returns the rest of the image, from the first multiple of 64 at or after `end`. It may be empty.
fn space_after(end: usize, image_size: usize) -> Range<usize> {
    let start = end.min(image_size).next_multiple_of(64);
    start.min(image_size)..image_size
}

/// Returns a range of the image. In a vDSO, addresses equal file offsets.
fn span(start: u64, size: u64, image_size: usize) -> Result<Range<usize>, VdsoError> {
    let part = usize::try_from(start).ok().zip(usize::try_from(start.saturating_add(size)).ok());
    match part {
        Some((start, end)) if start < end && end <= image_size => Ok(start..end),
        _ => Err(VdsoError::OutOfBounds { start, size, image_size }),
    }
}
