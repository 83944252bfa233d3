//! Equivalents of Kafka's standard deserializers, selected by class name.

use kq_cli_base::failure::Failure;
use std::fmt::{Debug, LowerExp};
use std::io::Write;

/// Converts a key or value to text.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Decoder {
    /// Unchanged (strings and byte arrays).
    #[default]
    Bytes,
    /// Two bytes, signed.
    Short,
    /// Four bytes, signed.
    Integer,
    /// Eight bytes, signed.
    Long,
    /// Four bytes, IEEE 754.
    Float,
    /// Eight bytes, IEEE 754.
    Double,
    /// One byte.
    Boolean,
    /// UTF-8, with invalid sequences replaced.
    Utf8,
    /// Printable ASCII, with backslashes and other bytes as `\xNN`.
    Escaped,
    /// The text form of a UUID, in lower case.
    Uuid,
    /// Like `Float`, in Java's notation.
    JavaFloat,
    /// Like `Double`, in Java's notation.
    JavaDouble,
}

impl Decoder {
    /// Returns the decoder for a Kafka class name, with or without its package.
    ///
    /// # Errors
    /// Returns a usage error for an unsupported class.
    pub fn from_class(class: &str) -> Result<Decoder, Failure> {
        let name = class.rsplit('.').next().unwrap_or(class);
        Ok(match name.strip_suffix("Deserializer").or_else(|| name.strip_suffix("Decoder")).unwrap_or(name) {
            "String" | "ByteArray" | "Bytes" | "ByteBuffer" | "UUID" | "Default" => Decoder::Bytes,
            "Short" => Decoder::Short,
            "Integer" => Decoder::Integer,
            "Long" => Decoder::Long,
            "Float" => Decoder::Float,
            "Double" => Decoder::Double,
            "Boolean" => Decoder::Boolean,
            _ => {
                return Err(Failure::usage(format!("{class}: unsupported deserializer; kq cannot load Java classes"))
                    .hint(
                        "the supported types are String, Bytes, Short, Integer, Long, Float, Double and Boolean; \
                         use --output hex for others",
                    ));
            }
        })
    }

    /// Like [`Decoder::from_class`], but the text is the same as that of Kafka's console consumer. Byte arrays and
    /// buffers remain unchanged, because Java prints only the identity or size of the object.
    ///
    /// # Errors
    /// Returns a usage error for an unsupported class.
    pub fn exact(class: &str) -> Result<Decoder, Failure> {
        let Some(name) = class.strip_prefix("org.apache.kafka.common.serialization.") else {
            return Err(Failure::usage(format!("{class}: unsupported deserializer; kq cannot load Java classes"))
                .hint("use a class of org.apache.kafka.common.serialization, or no deserializer for the raw bytes"));
        };
        match name {
            "StringDeserializer" => Ok(Decoder::Utf8),
            "BytesDeserializer" => Ok(Decoder::Escaped),
            "UUIDDeserializer" => Ok(Decoder::Uuid),
            "FloatDeserializer" => Ok(Decoder::JavaFloat),
            "DoubleDeserializer" => Ok(Decoder::JavaDouble),
            _ => Decoder::from_class(class)
                .map_err(|failure| failure.hint("omit the deserializer to print the raw bytes")),
        }
    }

    /// Appends the text form of `bytes` to `out`.
    ///
    /// # Errors
    /// Fails if the bytes are not a valid value of this type.
    pub fn write(self, bytes: &[u8], out: &mut Vec<u8>) -> Result<(), String> {
        let sized = |n: usize| format!("{} bytes are not a valid {self:?} (expected size: {n})", bytes.len());
        let written = match self {
            Decoder::Bytes => {
                out.extend_from_slice(bytes);
                Ok(())
            }
            Decoder::Short => write!(out, "{}", i16::from_be_bytes(bytes.try_into().map_err(|_| sized(2))?)),
            Decoder::Integer => write!(out, "{}", i32::from_be_bytes(bytes.try_into().map_err(|_| sized(4))?)),
            Decoder::Long => write!(out, "{}", i64::from_be_bytes(bytes.try_into().map_err(|_| sized(8))?)),
            Decoder::Float => write!(out, "{:?}", f32::from_be_bytes(bytes.try_into().map_err(|_| sized(4))?)),
            Decoder::Double => write!(out, "{:?}", f64::from_be_bytes(bytes.try_into().map_err(|_| sized(8))?)),
            Decoder::Boolean => match bytes {
                [0] => write!(out, "false"),
                [1] => write!(out, "true"),
                _ => return Err(sized(1)),
            },
            Decoder::Utf8 => out.write_all(String::from_utf8_lossy(bytes).as_bytes()),
            Decoder::Escaped => bytes.iter().try_for_each(|&byte| match byte {
                b' '..=b'~' if byte != b'\\' => out.write_all(&[byte]),
                _ => write!(out, "\\x{byte:02X}"),
            }),
            Decoder::Uuid if is_uuid(bytes) => out.write_all(&bytes.to_ascii_lowercase()),
            Decoder::Uuid => return Err("the bytes are not the text form of a UUID".into()),
            Decoder::JavaFloat => {
                out.write_all(java_notation(f32::from_be_bytes(bytes.try_into().map_err(|_| sized(4))?)).as_bytes())
            }
            Decoder::JavaDouble => {
                out.write_all(java_notation(f64::from_be_bytes(bytes.try_into().map_err(|_| sized(8))?)).as_bytes())
            }
        };
        written.map_err(|error| error.to_string())
    }
}

fn is_uuid(bytes: &[u8]) -> bool {
    bytes.split(|&byte| byte == b'-').map(<[u8]>::len).eq([8, 4, 4, 4, 12])
        && bytes.iter().all(|&byte| byte == b'-' || byte.is_ascii_hexdigit())
}

/// Formats a number as Java's `toString` does: plainly from 0.001 up to 10,000,000, and otherwise like `1.0E7`.
fn java_notation<T: Copy + Debug + LowerExp + Into<f64>>(number: T) -> String {
    let wide: f64 = number.into();
    if wide.is_infinite() {
        return if wide < 0.0 { "-Infinity".into() } else { "Infinity".into() };
    }
    if wide.is_nan() || wide == 0.0 || (1e-3..1e7).contains(&wide.abs()) {
        return format!("{number:?}");
    }
    let text = format!("{number:e}");
    text.replace('e', if text.contains('.') { "E" } else { ".0E" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kafkas_classes() {
        let text = |class: &str, bytes: &[u8]| {
            let mut out = Vec::new();
            Decoder::from_class(class).unwrap().write(bytes, &mut out).map(|()| String::from_utf8(out).unwrap())
        };
        assert_eq!(text("org.apache.kafka.common.serialization.LongDeserializer", &[255; 8]), Ok("-1".into()));
        assert_eq!(text("IntegerDeserializer", &[0, 0, 1, 0]), Ok("256".into()));
        assert_eq!(text("DoubleDeserializer", &1.0f64.to_be_bytes()), Ok("1.0".into()));
        assert_eq!(text("StringDeserializer", b"x"), Ok("x".into()));
        assert!(text("LongDeserializer", b"x").is_err());
        assert!(Decoder::from_class("com.example.Avro").is_err());
    }

    #[test]
    fn numbers_in_javas_notation() {
        let numbers = [0.0, 0.001, 0.00015, 9_999_999.0, -1e7, f64::NAN, f64::NEG_INFINITY];
        let texts = ["0.0", "0.001", "1.5E-4", "9999999.0", "-1.0E7", "NaN", "-Infinity"];
        assert_eq!(numbers.map(java_notation), texts);
        assert_eq!(java_notation(0.1f32), "0.1");
    }
}
