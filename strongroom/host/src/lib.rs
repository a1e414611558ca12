//! What servers and commands share on the machine that runs them. It knows no command, and starts no server.
//!
//! ```text
//! the process   runtime.rs, background_task.rs, shutdown_signal.rs, process_end.rs, working_folder.rs
//! its files     files.rs                 small files that are complete or absent
//!               text.rs                  UTF-8 and UTF-16, as editors save them
//!               server_folder.rs         what a server keeps where
//!               config_file.rs           a server's configuration
//!               connection_file.rs       how an operator reaches the cluster
//! its secrets   pem_files.rs             certificates and their keys
//!               accounts.rs              access keys as AWS tools read them
//!               key_program.rs           a program that prints a key
//!               typed_secret.rs          secrets on paper
//! the network   listen_address.rs, server_addresses.rs, metadata_connection.rs
//! for people    terminal.rs, stdout.rs   output that cannot steer a terminal
//!               question.rs              yes or no, at a terminal
//!               date.rs, duration.rs, size.rs
//! ```

// First, since its macro holds only for the modules that follow.
#[macro_use]
pub mod terminal;

pub mod accounts;
pub mod background_task;
pub mod capture;
pub mod config_file;
pub mod connection_file;
pub mod date;
pub mod duration;
pub mod files;
pub mod key_program;
pub mod listen_address;
pub mod metadata_connection;
pub mod pem_files;
pub mod process_end;
pub mod question;
pub mod runtime;
pub mod server_addresses;
pub mod server_folder;
pub mod shutdown_signal;
pub mod size;
pub mod stdout;
pub mod text;
pub mod typed_secret;
pub mod working_folder;
