//! The name of a target of several sites, which has the kind of each.

/// How the name of a target of several sites begins.
const SITES: &str = "sites (";

/// The name of such a target in plans and records, from the name and the kind of each site.
pub fn name_of_sites(sites: impl Iterator<Item = (String, String)>) -> String {
    let sites: Vec<_> = sites.map(|(name, kind)| format!("{name}: {kind}")).collect();
    format!("{SITES}{})", sites.join(", "))
}

/// The kind of the site of a node, or else the name of the target.
pub fn kind_of_name<'a>(target: &'a str, node: &str) -> &'a str {
    let sites = target.strip_prefix(SITES).unwrap_or_default().trim_end_matches(')');
    let mut sites = sites.split(", ").filter_map(|site| site.split_once(": "));
    let is_within = |site: &str| node.strip_prefix(site).is_some_and(|name| name.starts_with('-'));
    sites.find(|(name, _)| is_within(name)).map_or(target, |(_, kind)| kind)
}
