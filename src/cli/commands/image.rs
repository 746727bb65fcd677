//! `firedrill image`: builds the agent's image from the running binary.

use std::fs;
use std::path::PathBuf;

use crate::cli::args::ImageArgs;
use crate::cli::exit::Exit;
use crate::cli::{CliError, UsageError, current_binary, terminal};
use firedrill_docker as docker;
use firedrill_docker::image::{self, Image, Part};
use firedrill_docker::registry;

/// Builds the image, then writes, loads or pushes it.
pub fn image(args: ImageArgs) -> Result<Exit, CliError> {
    let ImageArgs { tag, tar, docker: into_docker, push, binary } = args;
    debug_assert!(tar.is_some() || into_docker || push, "clap wants one of them");
    let image = build(binary)?;
    let archive =
        || image::archive(&image, &tag, image::this_machine()).map_err(|e| CliError::of(&tag, e));
    let done = match tar {
        Some(file) => {
            let archive = archive()?;
            fs::write(&file, &archive).map_err(|source| CliError::write(&file, source))?;
            format!("written to {}, {} bytes", file.display(), archive.len())
        }
        None if into_docker => {
            docker::load(archive()?, &tag.to_string()).map_err(CliError::failed)?;
            "loaded into the Docker engine".to_string()
        }
        None => {
            let pushed = registry::push(&image, &tag).map_err(|e| CliError::of(&tag, e))?;
            format!("pushed to {}, {pushed}", tag.registry)
        }
    };
    let architectures = image.architectures().join(", ");
    let digest = image.digest();
    terminal::data(&format!("{tag}: {done}; for {architectures}; {digest}\n"))?;
    Ok(Exit::Pass)
}

fn build(mut binaries: Vec<PathBuf>) -> Result<Image, CliError> {
    let first = if binaries.is_empty() { current_binary() } else { binaries.remove(0) };
    let part = |path: PathBuf| {
        let invalid = |source| UsageError::Binary { path: path.clone(), source };
        let bytes = fs::read(&path).map_err(|e| invalid(e.into()))?;
        Part::new(&bytes, &path).map_err(|e| invalid(e.into()))
    };
    let first = part(first)?;
    let more = binaries.into_iter().map(part).collect::<Result<_, _>>()?;
    Image::new(first, more).map_err(CliError::invalid)
}
