//! The decoder and the names of labels. `messages/tests/` has the golden files of these types.

mod decoder;
mod label_catalogue;

use strongroom_types as types;
