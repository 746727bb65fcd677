//! Certificates made by openssl.

use std::path::Path;
use std::process::Command;

/// Makes an authority, and certificates of it for the server `shop.example` and a client, without a common name: etcd's
/// gateway refuses clients with one, such as `named.pem`. The server's `own.pem` is its own authority. The password of
/// `encrypted.key` is `secret`. The server's `common.pem` has only a common name, and `old.pem` has version 1.
/// Its `db.pem` is for the name `db`.
pub fn make(folder: &Path) {
    let script = r#"
set -e
new="-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes"
sign() { openssl x509 -req -in $1.csr -CA ca.pem -CAkey ca.key -CAcreateserial -days $2 -extfile names -out $3.pem; }
echo 'subjectAltName=DNS:shop.example' >names
for name in ca other; do openssl req -x509 $new -keyout $name.key -out $name.pem -subj /CN=$name -days 30; done
for name in server client; do
  openssl req $new -keyout $name.key -out $name.csr -subj /O=$name
  sign $name 30 $name
done
sign server 0 expired
openssl req -new -key client.key -out named.csr -subj /CN=named
sign named 30 named
openssl req -new -key server.key -out common.csr -subj /CN=shop.example
old="-in common.csr -CA ca.pem -CAkey ca.key -days 30 -out old.pem"
openssl req -x509v1 $old -config /dev/null || openssl x509 -req $old
echo 'subjectAltName=DNS:db' >names
sign server 30 db
echo 'basicConstraints=CA:FALSE' >names
sign common 30 common
openssl pkey -in client.key -aes128 -passout pass:secret -out encrypted.key
openssl req -x509 -key server.key -out own.pem -subj /CN=own -addext subjectAltName=DNS:shop.example -days 30
sleep 1 # then `expired.pem` has expired
"#;
    let out = Command::new("sh").args(["-c", script]).current_dir(folder).output().unwrap();
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
}
