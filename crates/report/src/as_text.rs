//! Types that are enums in the program and sentences in JSON.

/// Writes a type as its `Display` text, and reads any text back through `$from_text`.
macro_rules! json_as_text {
    ($name:ident, $from_text:expr) => {
        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<$name, D::Error> {
                <String as serde::Deserialize>::deserialize(deserializer).map($from_text)
            }
        }
    };
}

pub(crate) use json_as_text;
