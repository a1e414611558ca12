//! The root key wrapped by an HSM, with an AES key that never leaves it.
//!
//! Nothing here locks a token: a PIN that it has refused is not tried again, and its last try is never used.

use super::Patience;
use super::refused_pins::RefusedPins;
use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cryptoki::context::{CInitializeArgs, CInitializeFlags, Pkcs11};
use cryptoki::error::{Error, RvError};
use cryptoki::mechanism::Mechanism;
use cryptoki::mechanism::aead::GcmParams;
use cryptoki::object::{Attribute, ObjectClass, ObjectHandle};
use cryptoki::session::{Session, UserType};
use cryptoki::slot::Slot;
use cryptoki::types::AuthPin;
use host::server_folder::ServerFolder;
use serde::{Deserialize, Serialize};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use zeroize::Zeroizing;

/// Random for each key, as AES-GCM needs it.
const NONCE: usize = 12;
const TAG_BITS: u64 = 128;

/// A key in a token.
#[derive(Clone, Debug, clap::Args, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Pkcs11Key {
    /// The maker's PKCS#11 module, such as /usr/lib/softhsm/libsofthsm2.so
    #[arg(long, value_name = "FILE")]
    module: PathBuf,
    /// The label of the token
    #[arg(long, value_name = "LABEL")]
    token: String,
    /// The label of an AES key in it that may encrypt and decrypt
    #[arg(long, value_name = "LABEL")]
    key: String,
    /// A file with the user's PIN. It is read at each start. A PIN that the token refuses is not tried again
    #[arg(long, value_name = "FILE")]
    pin: PathBuf,
}

impl Pkcs11Key {
    /// The same with paths that hold from any folder.
    pub fn absolute(self) -> io::Result<Self> {
        Ok(Self {
            module: std::path::absolute(self.module)?,
            pin: std::path::absolute(self.pin)?,
            ..self
        })
    }

    pub(super) fn describe(&self) -> String {
        format!("the token {}", self.token)
    }

    pub(super) async fn wrap(&self, home: &ServerFolder, key: &[u8; 32]) -> Result<String> {
        let key = Zeroizing::new(*key);
        self.with_key(home, Patience::Command, move |session, with| {
            let mut nonce = [0; NONCE];
            getrandom::fill(&mut nonce)?;
            let sealed = {
                let parameters = GcmParams::new(&mut nonce, &[], TAG_BITS.into())?;
                session.encrypt(&Mechanism::AesGcm(parameters), with, &*key)?
            };
            Ok(STANDARD.encode([&nonce[..], &sealed].concat()))
        })
        .await
    }

    pub(super) async fn unwrap(
        &self,
        home: &ServerFolder,
        patience: Patience,
        wrapped: &str,
    ) -> Result<Zeroizing<Vec<u8>>> {
        let wrapped = STANDARD.decode(wrapped).context("it is no base64")?;
        self.with_key(home, patience, move |session, with| {
            ensure!(wrapped.len() > NONCE, "it is too short");
            let (nonce, sealed) = wrapped.split_at(NONCE);
            let mut nonce = nonce.to_vec();
            let parameters = GcmParams::new(&mut nonce, &[], TAG_BITS.into())?;
            let key = session.decrypt(&Mechanism::AesGcm(parameters), with, sealed)?;
            Ok(Zeroizing::new(key))
        })
        .await
    }

    /// Calls `work` with the key in the token. Modules may take long to answer.
    async fn with_key<T: Send + 'static>(
        &self,
        home: &ServerFolder,
        patience: Patience,
        work: impl FnOnce(&Session, ObjectHandle) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let (own, folder) = (self.clone(), home.folder().to_owned());
        let done = tokio::task::spawn_blocking(move || {
            let module = Pkcs11::new(&own.module)
                .with_context(|| format!("loading {}", own.module.display()))?;
            module.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK))?;
            let done = own.log_in(&module, &folder, patience).and_then(|session| {
                let done = own.find_key(&session).and_then(|key| work(&session, key));
                session.logout()?;
                done
            });
            // The session is closed by now. A module must stop its threads and close its connections before it is
            // unloaded.
            if let Err(error) = module.finalize() {
                tracing::warn!(%error, "the PKCS#11 module was not finalized");
            }
            done
        });
        done.await?
    }

    /// Logs in, unless that could lock the token. `folder` has the PINs that were refused.
    fn log_in(&self, module: &Pkcs11, folder: &Path, patience: Patience) -> Result<Session> {
        let pin = fs::read_to_string(&self.pin).map(Zeroizing::new);
        let pin = pin.with_context(|| format!("reading {}", self.pin.display()))?;
        let pin = pin.trim();
        let mut refused = RefusedPins::read(folder, &self.token)?;
        refused.check(pin, &self.pin)?;
        let slot = self.find_token(module)?;
        let token = module.get_token_info(slot)?;
        ensure!(
            !token.user_pin_locked(),
            "the token is locked; have its security officer unlock it"
        );
        // Other servers may have used the tries before it.
        ensure!(
            !token.user_pin_final_try(),
            "one more wrong PIN locks the token, so none is tried; log in once with the tool of its maker"
        );
        let session = module.open_ro_session(slot)?;
        // A command tries once, and may work on a read-only copy of the folder.
        if patience == Patience::Server {
            refused
                .save()
                .context("no PIN is tried while a refusal cannot be remembered")?;
        }
        match session.login(UserType::User, Some(&AuthPin::new(pin.to_owned().into()))) {
            Ok(()) => refused.clear(),
            Err(error) if is_refusal(&error) => {
                let remembered = refused.add(pin);
                remembered.with_context(|| format!("logging in: {error}; remembering that"))?;
                let file = self.pin.display();
                let advice = format!("logging in with the PIN in {file}, which is not tried again");
                return Err(error).context(advice);
            }
            Err(error) => return Err(error).context("logging in"),
        }
        Ok(session)
    }

    fn find_token(&self, module: &Pkcs11) -> Result<Slot> {
        let mut found = None;
        for slot in module.get_slots_with_initialized_token()? {
            if module.get_token_info(slot)?.label().trim_end() == self.token {
                found = Some(slot);
            }
        }
        found.with_context(|| format!("there is no token {}", self.token))
    }

    fn find_key(&self, session: &Session) -> Result<ObjectHandle> {
        let named = [
            Attribute::Class(ObjectClass::SECRET_KEY),
            Attribute::Label(self.key.clone().into_bytes()),
        ];
        let keys = session.find_objects(&named)?;
        ensure!(
            keys.len() == 1,
            "the token has {} secret keys with the label {}",
            keys.len(),
            self.key
        );
        Ok(keys[0])
    }
}

/// Whether a login failed because of its PIN. Other failures, such as a lost connection, may pass by themselves.
fn is_refusal(error: &Error) -> bool {
    use RvError::{PinExpired, PinIncorrect, PinInvalid, PinLenRange, PinLocked};
    matches!(
        error,
        Error::Pkcs11(
            PinIncorrect | PinInvalid | PinLenRange | PinExpired | PinLocked,
            _
        )
    )
}
