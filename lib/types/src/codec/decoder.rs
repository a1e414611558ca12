//! Reads MessagePack for types that say what they expect.
//!
//! `rmp_serde` reads any value into any type. For that it compiles the whole format once for each type, which was up to
//! half of the code of a crate that decodes many types. Here a type compiles only the part that it uses. Decoding ten
//! messages about objects takes 445 KB of optimised code, and 1 263 KB with `rmp_serde` 1.3. The tests of this crate
//! compile in 17 s instead of 50. Besides, the errors of `rmp_serde` quote values, which may be names of objects.
//!
//! This reads what [`encode`](super::encode) writes, and skips fields that a type does not know. It does not support
//! types that have to look at a value first, such as untagged enums.

use rmp::Marker;
use serde::de::{
    self, DeserializeSeed, EnumAccess, Expected, MapAccess, SeqAccess, Unexpected, VariantAccess,
    Visitor,
};
use std::fmt::Display;

/// How deep values may be nested. Only recursive types can get there.
const MAX_DEPTH: u32 = 128;

/// What is wrong with an encoding. It never contains a value, because errors are logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// The type needs this field.
    #[error("field {0:?} is missing")]
    MissingField(&'static str),
    /// Anything else.
    #[error("{0}")]
    Other(&'static str),
}

const TOO_SHORT: Malformed = Malformed::Other("it ends too early");
const WRONG_TYPE: Malformed = Malformed::Other("a value has another type than expected");
const WRONG_LENGTH: Malformed = Malformed::Other("a value has another length than expected");

impl de::Error for Malformed {
    fn custom<T: Display>(_: T) -> Self {
        Self::Other("a value breaks a rule of its type")
    }

    fn invalid_type(_: Unexpected<'_>, _: &dyn Expected) -> Self {
        WRONG_TYPE
    }

    fn invalid_value(_: Unexpected<'_>, _: &dyn Expected) -> Self {
        Self::Other("a value is out of its range")
    }

    fn invalid_length(_: usize, _: &dyn Expected) -> Self {
        WRONG_LENGTH
    }

    fn unknown_variant(_: &str, _: &'static [&'static str]) -> Self {
        Self::Other("this build does not know a variant")
    }

    fn missing_field(field: &'static str) -> Self {
        Self::MissingField(field)
    }

    fn duplicate_field(_: &'static str) -> Self {
        Self::Other("a field comes twice")
    }
}

/// A whole value, or the head of one that contains others.
enum Token<'de> {
    Nil,
    Bool(bool),
    Unsigned(u64),
    Negative(i64),
    Float(f64),
    Text(&'de [u8]),
    Bytes(&'de [u8]),
    Array(u32),
    Map(u32),
}

/// All bytes of a token, and its text if it is one.
type RawToken<'de> = (&'de [u8], Option<&'de [u8]>);

/// Reads values one after the other.
pub(super) struct Decoder<'de> {
    rest: &'de [u8],
    depth: u32,
    /// What a number means where a text is expected.
    names: &'static [&'static str],
}

impl<'de> Decoder<'de> {
    pub(super) fn new(bytes: &'de [u8], names: &'static [&'static str]) -> Self {
        Self {
            rest: bytes,
            depth: 0,
            names,
        }
    }

    /// `None` at the end.
    pub(super) fn next_raw(&mut self) -> Result<Option<RawToken<'de>>, Malformed> {
        let before = self.rest;
        if before.is_empty() {
            return Ok(None);
        }
        let text = match self.token()? {
            Token::Text(text) => Some(text),
            _ => None,
        };
        Ok(Some((&before[..before.len() - self.rest.len()], text)))
    }

    fn take(&mut self, length: u32) -> Result<&'de [u8], Malformed> {
        let (taken, rest) = self
            .rest
            .split_at_checked(length as usize)
            .ok_or(TOO_SHORT)?;
        self.rest = rest;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], Malformed> {
        let (taken, rest) = self.rest.split_first_chunk().ok_or(TOO_SHORT)?;
        self.rest = rest;
        Ok(*taken)
    }

    fn u8(&mut self) -> Result<u32, Malformed> {
        self.array().map(|[byte]| byte.into())
    }

    fn u16(&mut self) -> Result<u32, Malformed> {
        self.array().map(|bytes| u16::from_be_bytes(bytes).into())
    }

    fn u32(&mut self) -> Result<u32, Malformed> {
        self.array().map(u32::from_be_bytes)
    }

    fn token(&mut self) -> Result<Token<'de>, Malformed> {
        let [marker] = self.array()?;
        Ok(match Marker::from_u8(marker) {
            Marker::Null => Token::Nil,
            Marker::True => Token::Bool(true),
            Marker::False => Token::Bool(false),
            Marker::FixPos(number) => Token::Unsigned(number.into()),
            Marker::U8 => Token::Unsigned(self.u8()?.into()),
            Marker::U16 => Token::Unsigned(self.u16()?.into()),
            Marker::U32 => Token::Unsigned(self.u32()?.into()),
            Marker::U64 => Token::Unsigned(self.array().map(u64::from_be_bytes)?),
            Marker::FixNeg(number) => signed(number.into()),
            Marker::I8 => signed(self.array().map(i8::from_be_bytes)?.into()),
            Marker::I16 => signed(self.array().map(i16::from_be_bytes)?.into()),
            Marker::I32 => signed(self.array().map(i32::from_be_bytes)?.into()),
            Marker::I64 => signed(self.array().map(i64::from_be_bytes)?),
            Marker::F32 => Token::Float(self.array().map(f32::from_be_bytes)?.into()),
            Marker::F64 => Token::Float(self.array().map(f64::from_be_bytes)?),
            Marker::FixStr(length) => Token::Text(self.take(length.into())?),
            Marker::Str8 => Token::Text(self.u8().and_then(|length| self.take(length))?),
            Marker::Str16 => Token::Text(self.u16().and_then(|length| self.take(length))?),
            Marker::Str32 => Token::Text(self.u32().and_then(|length| self.take(length))?),
            Marker::Bin8 => Token::Bytes(self.u8().and_then(|length| self.take(length))?),
            Marker::Bin16 => Token::Bytes(self.u16().and_then(|length| self.take(length))?),
            Marker::Bin32 => Token::Bytes(self.u32().and_then(|length| self.take(length))?),
            Marker::FixArray(length) => Token::Array(length.into()),
            Marker::Array16 => Token::Array(self.u16()?),
            Marker::Array32 => Token::Array(self.u32()?),
            Marker::FixMap(length) => Token::Map(length.into()),
            Marker::Map16 => Token::Map(self.u16()?),
            Marker::Map32 => Token::Map(self.u32()?),
            _ => return Err(Malformed::Other("a value has a type that is never written")),
        })
    }

    fn bool(&mut self) -> Result<bool, Malformed> {
        match self.token()? {
            Token::Bool(value) => Ok(value),
            _ => Err(WRONG_TYPE),
        }
    }

    fn unsigned(&mut self) -> Result<u64, Malformed> {
        match self.token()? {
            Token::Unsigned(number) => Ok(number),
            _ => Err(WRONG_TYPE),
        }
    }

    fn signed(&mut self) -> Result<i64, Malformed> {
        match self.token()? {
            Token::Unsigned(number) => number.try_into().map_err(|_| WRONG_TYPE),
            Token::Negative(number) => Ok(number),
            _ => Err(WRONG_TYPE),
        }
    }

    fn float(&mut self) -> Result<f64, Malformed> {
        match self.token()? {
            Token::Float(number) => Ok(number),
            _ => Err(WRONG_TYPE),
        }
    }

    fn text(&mut self) -> Result<&'de str, Malformed> {
        match self.token()? {
            Token::Text(text) => {
                str::from_utf8(text).map_err(|_| Malformed::Other("a text is not UTF-8"))
            }
            Token::Unsigned(number) => {
                let name = usize::try_from(number)
                    .ok()
                    .and_then(|it| self.names.get(it));
                name.copied().ok_or(WRONG_TYPE)
            }
            _ => Err(WRONG_TYPE),
        }
    }

    fn length_of_array(&mut self) -> Result<u32, Malformed> {
        match self.token()? {
            Token::Array(length) => Ok(length),
            _ => Err(WRONG_TYPE),
        }
    }

    fn length_of_map(&mut self) -> Result<u32, Malformed> {
        match self.token()? {
            Token::Map(length) => Ok(length),
            _ => Err(WRONG_TYPE),
        }
    }

    /// Reads a `nil`, if one comes next.
    fn is_nil(&mut self) -> bool {
        match self.rest.split_first() {
            Some((&first, rest)) if Marker::from_u8(first) == Marker::Null => {
                self.rest = rest;
                true
            }
            _ => false,
        }
    }

    /// Skips a value with everything in it.
    fn skip(&mut self) -> Result<(), Malformed> {
        let mut left = 1_u64;
        while left > 0 {
            left -= 1;
            left += match self.token()? {
                Token::Array(length) => length.into(),
                Token::Map(length) => 2 * u64::from(length),
                _ => 0,
            };
        }
        Ok(())
    }

    fn enter(&mut self, length: u32) -> Result<Contents<'_, 'de>, Malformed> {
        if self.depth == MAX_DEPTH {
            return Err(Malformed::Other("values are nested too deep"));
        }
        self.depth += 1;
        Ok(Contents {
            decoder: self,
            left: length,
        })
    }
}

fn signed<'de>(number: i64) -> Token<'de> {
    u64::try_from(number).map_or(Token::Negative(number), Token::Unsigned)
}

/// What is left of an array or a map.
struct Contents<'a, 'de> {
    decoder: &'a mut Decoder<'de>,
    left: u32,
}

impl Contents<'_, '_> {
    /// Whether there is another element or entry.
    fn advance(&mut self) -> bool {
        let has_more = self.left > 0;
        self.left = self.left.saturating_sub(1);
        has_more
    }

    fn leave(self) -> Result<(), Malformed> {
        self.decoder.depth -= 1;
        match self.left {
            0 => Ok(()),
            _ => Err(WRONG_LENGTH),
        }
    }
}

impl<'de> SeqAccess<'de> for Contents<'_, 'de> {
    type Error = Malformed;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, Malformed> {
        match self.advance() {
            true => seed.deserialize(&mut *self.decoder).map(Some),
            false => Ok(None),
        }
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.left as usize)
    }
}

impl<'de> MapAccess<'de> for Contents<'_, 'de> {
    type Error = Malformed;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, Malformed> {
        match self.advance() {
            true => seed.deserialize(&mut *self.decoder).map(Some),
            false => Ok(None),
        }
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, Malformed> {
        seed.deserialize(&mut *self.decoder)
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.left as usize)
    }
}

/// A variant of an enum: its name alone, or a map from its name to its value.
struct Variant<'a, 'de> {
    decoder: &'a mut Decoder<'de>,
    has_value: bool,
}

impl Variant<'_, '_> {
    fn check_value(&self) -> Result<(), Malformed> {
        match self.has_value {
            true => Ok(()),
            false => Err(WRONG_TYPE),
        }
    }
}

impl<'de> EnumAccess<'de> for Variant<'_, 'de> {
    type Error = Malformed;
    type Variant = Self;

    fn variant_seed<V: DeserializeSeed<'de>>(self, seed: V) -> Result<(V::Value, Self), Malformed> {
        Ok((seed.deserialize(&mut *self.decoder)?, self))
    }
}

impl<'de> VariantAccess<'de> for Variant<'_, 'de> {
    type Error = Malformed;

    fn unit_variant(self) -> Result<(), Malformed> {
        match !self.has_value || self.decoder.is_nil() {
            true => Ok(()),
            false => Err(WRONG_TYPE),
        }
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, Malformed> {
        self.check_value()?;
        seed.deserialize(self.decoder)
    }

    fn tuple_variant<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, Malformed> {
        self.check_value()?;
        de::Deserializer::deserialize_tuple(self.decoder, len, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Malformed> {
        self.check_value()?;
        de::Deserializer::deserialize_struct(self.decoder, "", fields, visitor)
    }
}

/// Methods that read one kind of value and hand it to the visitor.
macro_rules! scalars {
    ($($name:ident: $read:ident, $visit:ident;)*) => {
        $(fn $name<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Malformed> {
            visitor.$visit(self.$read()?)
        })*
    };
}

impl<'de> de::Deserializer<'de> for &mut Decoder<'de> {
    type Error = Malformed;

    scalars! {
        deserialize_bool: bool, visit_bool;
        deserialize_u8: unsigned, visit_u64;
        deserialize_u16: unsigned, visit_u64;
        deserialize_u32: unsigned, visit_u64;
        deserialize_u64: unsigned, visit_u64;
        deserialize_i8: signed, visit_i64;
        deserialize_i16: signed, visit_i64;
        deserialize_i32: signed, visit_i64;
        deserialize_i64: signed, visit_i64;
        deserialize_f32: float, visit_f64;
        deserialize_f64: float, visit_f64;
        deserialize_char: text, visit_borrowed_str;
        deserialize_str: text, visit_borrowed_str;
        deserialize_string: text, visit_borrowed_str;
        deserialize_identifier: text, visit_borrowed_str;
    }

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Malformed> {
        Err(Malformed::Other("its type does not say what it expects"))
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Malformed> {
        self.skip()?;
        visitor.visit_unit()
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Malformed> {
        match self.token()? {
            Token::Bytes(bytes) => visitor.visit_borrowed_bytes(bytes),
            _ => Err(WRONG_TYPE),
        }
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Malformed> {
        self.deserialize_bytes(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Malformed> {
        match self.is_nil() {
            true => visitor.visit_none(),
            false => visitor.visit_some(self),
        }
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Malformed> {
        match self.is_nil() {
            true => visitor.visit_unit(),
            false => Err(WRONG_TYPE),
        }
    }

    /// It is written as an empty array.
    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Malformed> {
        match self.length_of_array()? {
            0 => visitor.visit_unit(),
            _ => Err(WRONG_LENGTH),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Malformed> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Malformed> {
        let length = self.length_of_array()?;
        let mut elements = self.enter(length)?;
        let value = visitor.visit_seq(&mut elements)?;
        elements.leave()?;
        Ok(value)
    }

    fn deserialize_tuple<V: Visitor<'de>>(
        self,
        _: usize,
        visitor: V,
    ) -> Result<V::Value, Malformed> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: usize,
        visitor: V,
    ) -> Result<V::Value, Malformed> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Malformed> {
        let length = self.length_of_map()?;
        let mut entries = self.enter(length)?;
        let value = visitor.visit_map(&mut entries)?;
        entries.leave()?;
        Ok(value)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Malformed> {
        self.deserialize_map(visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Malformed> {
        let has_value = match self.rest.first().map(|first| Marker::from_u8(*first)) {
            Some(Marker::FixMap(1)) => {
                self.u8()?;
                true
            }
            _ => false,
        };
        visitor.visit_enum(Variant {
            decoder: self,
            has_value,
        })
    }
}
