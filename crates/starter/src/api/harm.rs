//! Recognizes requests that a drill must not send thousands of times, unless the user chooses them.
//!
//! The rules use names and summaries. In doubt they report harm, because `--resource` can override them.

use std::fmt;

use super::endpoint::{Endpoint, has_noun, shape, singular};
use super::ranking::is_content;
use super::schema::{has_word, words};
use super::values::{is_password, is_privilege};

/// Nouns for something that can log in. Content may be below them, as in `/users/{id}/notes`.
const ACCOUNTS: &str = "\
    user account subaccount subuser serviceaccount register registration signup login session \
    bot agent staff operator identity principal client app application tenant realm me profile \
    signin";
/// Nouns for rights and credentials.
const RIGHTS: &str = "\
    role permission privilege right grant acl access scope policy scheme member membership group \
    usergroup collaborator collaboration moderator invite invitation share ban token key apikey \
    secret credential password certificate license consent entitlement binding";
/// Nouns for configuration and infrastructure.
const SETTINGS: &str = "\
    callback subscription integration connector connection provider plugin \
    extension mirror rule trigger flag variable option quota limit schema field definition \
    balancer zone route proxy gateway firewall network subnet server cluster node instance \
    machine vm volume database environment endpoint service pool whitelist blacklist allowlist \
    blocklist denylist host device api script workflow timer schedule queue listener";
/// Words that make all paths below them administrative.
const ADMINISTRATION: &str = "\
    admin administrator administration setting config configuration preference system setup \
    auth authentication authorization oauth oauth2 sso saml ldap scim iam rbac security \
    hook webhook dns billing provisioning manage domain deployment";
/// Commands, and objects that start work or have effects outside the service.
const COMMANDS: &str = "\
    restart reboot shutdown start stop reload reset import export migrate migration backup \
    restore snapshot sync install upgrade deploy run execute exec execution command \
    action job build scan purge flush clear delete remove cancel revoke clone copy fork test \
    validate verify search query rpc payment payout refund charge transfer withdrawal pay \
    email mail sms mms fax call broadcast";
const UPDATES: &str = "\
    update edit modify change set patch replace rename move merge assign enable disable \
    activate deactivate approve archive close mark";

/// Words that count also at an end of a longer one, as in `permissionscheme` and `sshkeys`.
const RIGHTS_IN_COMPOUNDS: &str = "permission security scheme policy token key role";
/// Words in the names of fields that configure machines or programs.
const TECHNICAL_FIELDS: &str = "\
    ip ipv4 ipv6 cidr subnet hostname port protocol tls ssl config cron script command secret \
    credentials certificate ssh";

/// What a request does besides adding content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Harm {
    Account,
    Rights,
    Settings,
    Update,
    Command,
}

impl fmt::Display for Harm {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str(match self {
            Harm::Account => "may create an account",
            Harm::Rights => "may grant rights",
            Harm::Settings => "may change settings",
            Harm::Update => "may change an existing object",
            Harm::Command => "may run a command",
        })
    }
}

impl Harm {
    /// `None`: the request seems to only add an object.
    pub fn of(request: &Endpoint) -> Option<Harm> {
        of_path(request)
            .or_else(|| of_body(request))
            .or_else(|| of_verb(request))
            .or_else(|| of_unknown_object(request))
    }
}

fn of_path(request: &Endpoint) -> Option<Harm> {
    let subject = request.subject();
    // The last word decides: `user_notes` are notes.
    let last = words(&subject).pop().unwrap_or_default();
    if has_noun(&last, ACCOUNTS) {
        Some(Harm::Account)
    } else if has_noun(&subject, RIGHTS) && !is_content(&last) {
        Some(Harm::Rights)
    } else if has_noun(&last, SETTINGS) || has_noun(&shape(request.path), ADMINISTRATION) {
        Some(Harm::Settings)
    } else if has_word(&subject, UPDATES) {
        Some(Harm::Update)
    } else if has_noun(&subject, COMMANDS) || request.is_procedure() {
        Some(Harm::Command)
    } else {
        None
    }
}

fn of_body(request: &Endpoint) -> Option<Harm> {
    let object = request.payload()?.schema;
    let required = object.required();
    // A post can have an optional password, and a message has the role of its author.
    let is_content = is_content(&request.subject());
    let names: Vec<_> = object.properties().into_keys().map(str::to_lowercase).collect();
    let has_recipient =
        names.iter().any(|name| ["to", "recipients", "destination"].contains(&name.as_str()));
    // A message to a telephone leaves the service.
    if has_word(request.summary(), "sms mms")
        || has_recipient
            && object
                .properties()
                .values()
                .any(|field| has_word(field.text("description"), "sms mms phone"))
    {
        return Some(Harm::Command);
    }
    for (name, field) in object.properties() {
        if *field.get("readOnly") == true {
            continue;
        }
        let is_required = required.contains(name);
        if is_password(name, &field) && (is_required || !is_content) {
            return Some(Harm::Account);
        }
        if is_privilege(name) && is_required && !is_content {
            return Some(Harm::Rights);
        }
    }
    None
}

fn of_verb(request: &Endpoint) -> Option<Harm> {
    let summary = request.summary();
    let verb = words(summary).into_iter().next().unwrap_or_default();
    if has_noun(&verb, "grant invite authorize share") {
        Some(Harm::Rights)
    } else if request.claims_to_create() {
        None
    } else if has_noun(summary, UPDATES) {
        Some(Harm::Update)
    } else if has_noun(&verb, COMMANDS) {
        Some(Harm::Command)
    } else if request.method == "post" && request.ends_with_parameter() {
        (!is_content(&request.subject())).then_some(Harm::Update)
    } else {
        None
    }
}

/// Stricter rules for an object whose name is not known as content.
fn of_unknown_object(request: &Endpoint) -> Option<Harm> {
    let subject = request.subject();
    if is_content(&subject) {
        return None;
    }
    let noun = singular(&subject);
    let path = shape(request.path);
    let summary = request.summary();
    let is_part = |word| noun.starts_with(word) || noun.ends_with(word);
    if RIGHTS_IN_COMPOUNDS.split(' ').any(is_part)
        || has_noun(summary, "permission access")
        || has_noun(&path, RIGHTS_IN_COMPOUNDS)
    {
        return Some(Harm::Rights);
    }
    let fields = request.payload()?.schema.properties();
    let is_technical = fields
        .iter()
        .any(|(name, field)| *field.get("readOnly") != true && has_word(name, TECHNICAL_FIELDS));
    let created = words(summary).pop().unwrap_or_default();
    if is_technical
        || has_noun(&path, "rule network script service allowlist denylist")
        || has_noun(&created, "application configuration setting")
    {
        return Some(Harm::Settings);
    }
    // A POST that is described as something else, such as a search.
    let is_described = summary.contains(' ')
        && !has_noun(summary, "add new save store submit post upload place make register");
    let is_creation =
        request.claims_to_create() || request.operation["responses"].get("201").is_some();
    (request.method == "post" && is_described && !is_creation).then_some(Harm::Command)
}
