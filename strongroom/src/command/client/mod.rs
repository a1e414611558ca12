//! Connections of commands: to an admin API, to the metadata servers, to one storage server, to the S3 endpoint; and
//! commands that run others.

pub(crate) mod admin_client;
pub(crate) mod cluster;
pub(crate) mod label_names;
pub(crate) mod own_program;
pub(crate) mod s3_client;
pub(crate) mod storage_process;
