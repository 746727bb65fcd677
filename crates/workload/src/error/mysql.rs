//! The errors of the `mysql` client.

use firedrill_record::history::Call;
use firedrill_record::inventory::NodeId;

/// An error that only the `mysql` client has.
#[derive(Debug, Clone, thiserror::Error)]
pub enum MysqlError {
    #[error("{code} {message}")]
    Server { code: u16, message: String },
    #[error("the server closed the connection")]
    Closed,
    #[error("the server does not speak the protocol of MySQL; check the port `client`")]
    InvalidPacket,
    #[error(
        "login refused: {0}; check `user` and `password`, and whether the user requires TLS or a \
         client certificate"
    )]
    LoginRefused(String),
    #[error(
        "the user logs in with `{0}`, but the client supports only `mysql_native_password` and \
         `caching_sha2_password`; use another `user`"
    )]
    UnsupportedPlugin(String),
    #[error("the password cannot be encrypted with the server's RSA key; use TLS")]
    NoPasswordEncryption,
    #[error("{0}; `user` needs CREATE, SELECT, INSERT, UPDATE and DELETE on `database`")]
    PermissionDenied(String),
    #[error("{0}; check `database`")]
    InvalidDatabase(String),
    #[error("`user` may not see whether the server is a replica; run `GRANT {0} ON *.* TO USER`")]
    HiddenReplication(&'static str),
    #[error("it is a replica, although `read_only` is off; a promotion needs `RESET REPLICA ALL`")]
    WritableReplica,
    #[error("it is not a synced member of Galera's primary component: {0}")]
    GaleraNotReady(String),
    #[error(
        "both {0} and {1} accept writes, and are not one Galera cluster; start the drill with one \
         primary"
    )]
    SeveralPrimaries(NodeId, NodeId),
    #[error("client `mysql` does not support {0:?}")]
    UnsupportedCall(Box<Call>),
}
