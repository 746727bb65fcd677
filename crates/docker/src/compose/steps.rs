//! What Compose does to a container in addition to its settings: it copies in the configs and secrets that have no
//! file, and runs the hooks `post_start`. It runs no `pre_stop` when it replaces a container.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use bollard::Docker as Api;
use bollard::exec::CreateExecOptions;
use bollard::query_parameters::{
    DownloadFromContainerOptionsBuilder, UploadToContainerOptionsBuilder,
};
use futures::TryStreamExt;
use serde_json::Value;

use crate::compose::output::as_text;
use crate::error::Error;

/// The sections of these files, each with the folder of its relative paths.
const SECTIONS: [(&str, &str); 2] = [("configs", "/"), ("secrets", "/run/secrets")];
const DEFAULT_MODE: u32 = 0o444;

/// A config or a secret.
pub(crate) struct InlineFile {
    path: PathBuf,
    archive: Vec<u8>,
    has_owner: bool,
}

impl std::fmt::Debug for InlineFile {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        self.path.fmt(f) // the content may be secret
    }
}

/// The items of a list, which may be absent.
pub(crate) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// A value of the model, which has each `$` twice.
pub(crate) fn text(value: &Value) -> Option<String> {
    (!value.is_null()).then(|| as_text(value).replace("$$", "$"))
}

/// The `environment` of a service or a hook.
pub(crate) fn variables(owner: &Value) -> BTreeMap<String, String> {
    let all = owner["environment"].as_object().into_iter().flatten();
    all.filter_map(|(name, value)| Some((name.clone(), text(value)?))).collect()
}

impl InlineFile {
    /// Those of a service. Only Compose knows the variables of `.env`, so their values come from its `container`.
    pub async fn of(
        api: &Api,
        model: &Value,
        service: &Value,
        container: &str,
    ) -> Result<Vec<InlineFile>, Error> {
        let mut files = vec![];
        for (section, folder) in SECTIONS {
            for usage in items(&service[section]) {
                let name = text(&usage["source"]).unwrap_or_default();
                let source = &model[section][&name];
                let path = Path::new(folder).join(text(&usage["target"]).unwrap_or(name));
                let variable = text(&source["environment"]).map(std::env::var);
                let content = match (text(&source["content"]), variable) {
                    (Some(content), _) | (_, Some(Ok(content))) => Ok(content.into_bytes()),
                    (_, Some(Err(_))) => download(api, container, &path).await,
                    (None, None) => continue,
                };
                let archive = content.and_then(|content| pack(&path, usage, &content));
                let archive =
                    archive.map_err(|source| Error::InlineFile { path: path.clone(), source })?;
                let has_owner = !usage["uid"].is_null() || !usage["gid"].is_null();
                files.push(InlineFile { path, archive, has_owner });
            }
        }
        Ok(files)
    }

    pub async fn copy_to(&self, api: &Api, container: &str) -> Result<(), Error> {
        let options = UploadToContainerOptionsBuilder::default().path("/");
        let options = options.copy_uidgid(&self.has_owner.to_string()).build();
        let body = bollard::body_full(self.archive.clone().into());
        Ok(api.upload_to_container(container, Some(options), body).await?)
    }
}

async fn download(api: &Api, container: &str, path: &Path) -> io::Result<Vec<u8>> {
    let options = DownloadFromContainerOptionsBuilder::default().path(&path.to_string_lossy());
    let parts = api.download_from_container(container, Some(options.build())).map_ok(Vec::from);
    let bytes = parts.try_concat().await.map_err(io::Error::other)?;
    let mut content = vec![];
    for entry in tar::Archive::new(&bytes[..]).entries()?.take(1) {
        entry?.read_to_end(&mut content)?;
    }
    Ok(content)
}

fn pack(path: &Path, usage: &Value, content: &[u8]) -> io::Result<Vec<u8>> {
    let number = |key, radix| u32::from_str_radix(&text(&usage[key])?, radix).ok();
    let mut header = tar::Header::new_gnu();
    let mut archive = tar::Builder::new(vec![]);
    // Older versions of Compose print the mode as a number.
    header.set_mode(
        number("mode", if usage["mode"].is_string() { 8 } else { 10 }).unwrap_or(DEFAULT_MODE),
    );
    header.set_uid(number("uid", 10).unwrap_or_default().into());
    header.set_gid(number("gid", 10).unwrap_or_default().into());
    header.set_mtime(jiff::Timestamp::now().as_second().cast_unsigned());
    header.set_size(content.len() as u64);
    archive.append_data(&mut header, path.strip_prefix("/").unwrap_or(path), content)?;
    archive.into_inner()
}

/// The commands that follow the start of a service's new container.
pub(crate) fn post_start(service: &Value) -> Vec<CreateExecOptions<String>> {
    let command = |hook: &Value| {
        let env = variables(hook).into_iter().map(|(name, value)| format!("{name}={value}"));
        CreateExecOptions {
            cmd: Some(items(&hook["command"]).filter_map(text).collect()),
            env: Some(env.collect()),
            user: text(&hook["user"]),
            working_dir: text(&hook["working_dir"]),
            privileged: hook["privileged"].as_bool(),
            ..Default::default()
        }
    };
    items(&service["post_start"]).map(command).collect()
}
