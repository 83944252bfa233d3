//! The position by which an operator selects a dead letter.

use kq_config::excerpt;
use std::fmt;
use std::str::FromStr;

/// A partition and an offset of the dead-letter topic, written as `PARTITION:OFFSET`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    pub partition: i32,
    pub offset: i64,
}

impl FromStr for Position {
    type Err = String;

    fn from_str(text: &str) -> Result<Position, String> {
        let invalid = || format!("`{}` is not in the form PARTITION:OFFSET, such as 0:17", excerpt(text));
        let (partition, offset) = text.trim().split_once(':').ok_or_else(invalid)?;
        match (partition.parse::<i32>(), offset.parse::<i64>()) {
            (Ok(partition @ 0..), Ok(offset @ 0..)) => Ok(Position { partition, offset }),
            _ => Err(invalid()),
        }
    }
}

impl fmt::Display for Position {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}:{}", self.partition, self.offset)
    }
}
