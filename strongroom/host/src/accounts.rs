//! What `strongroom dev` and the commands share about the users and access keys that they make.

use messages::accounts::AccessKeySecret;
use types::TenantId;

/// The tenant of users that are added here. There is no command that makes another.
pub const DEFAULT_TENANT: TenantId = TenantId::new(0);

/// An access key as AWS tools read it, under the name of a profile.
pub fn to_ini(profile: &str, id: &str, secret: &AccessKeySecret) -> String {
    let secret = secret.expose();
    format!("[{profile}]\naws_access_key_id = {id}\naws_secret_access_key = {secret}\n")
}
