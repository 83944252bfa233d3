//! Deprecated names that released code still uses. Each is exported at its original path.

use crate::record::inspect::{ValidationResult, ValidationRules};
use crate::record::producer::Producers;
use crate::types::Millis;

pub(crate) mod compact {
    #[deprecated(note = "renamed to `FilterResult`")]
    pub use crate::record::compact::FilterResult as Kept;
}

pub(crate) mod inspect {
    use crate::record::inspect::{ValidationResult, ValidationRules};

    #[deprecated(note = "renamed to `ValidationRules`")]
    pub type Demands = ValidationRules;
    #[deprecated(note = "renamed to `ValidationError`")]
    pub use crate::record::inspect::ValidationError as Unfit;
    #[deprecated(note = "renamed to `ValidationResult`")]
    pub type Finding = ValidationResult;
    #[deprecated(note = "renamed to `LogValidator`")]
    pub use crate::record::inspect::LogValidator as Inspection;
}

pub(crate) mod producer {
    use crate::record::producer::BatchMetadata;

    #[deprecated(note = "renamed to `SequenceCheck`")]
    pub use crate::record::producer::SequenceCheck as Verdict;
    #[deprecated(note = "renamed to `BatchMetadata`")]
    pub type Sent = BatchMetadata;
}

impl ValidationRules {
    #[deprecated(note = "renamed to `validate`")]
    pub fn meet(&self, batch: &[u8], budget: &mut usize) -> ValidationResult {
        self.validate(batch, budget)
    }
}

impl Producers {
    #[deprecated(note = "renamed to `mark_all_active`")]
    pub fn heard_at(&mut self, at: Millis) {
        self.mark_all_active(at)
    }

    #[deprecated(note = "renamed to `count_without_batches`")]
    pub fn awaited(&self) -> usize {
        self.count_without_batches()
    }
}
