//! A log that starts again after remote records.

use super::*;
use crate::LogSeed;
use kq_base::record::producer::{Producers, SequenceCheck};

#[test]
fn a_crash_at_any_step_leaves_the_new_start_only_with_its_producers_and_epochs() {
    let mut builder = Builder::new(Codec::None, None);
    builder.set_producer(9, 0, 0);
    builder.push(5, None, None, &[]);
    let retried = BatchHeader::peek(&builder.finish()).unwrap();
    let mut producers = Producers::new();
    producers.apply(&retried, 99, 0);
    let seed = LogSeed { start: 100, epochs: vec![(8, 0)], producers: producers.encode() };
    const POWER_CUTS: u64 = 8;
    for attempt in POWER_CUTS.. {
        let changes = attempt / POWER_CUTS;
        let mut chance = Rng::new(attempt);
        let mut model = Model::new(small());
        model.append(&vec![batch_of(&[(5, None, Some("v"))]); 40]).unwrap();
        model.log.epochs.save(vec![(7, 0)]);
        model.sync().unwrap();
        model.disk.freeze_at_change(changes);
        let is_complete = model.log.restart_with(&seed, 0).is_ok();
        let found = model.reopen(model.disk.power_cut(&mut || chance.bits()), Opening::default());
        if found.end == 100 {
            let duplicate = SequenceCheck::Duplicate { base_offset: 99, timestamp: 5 };
            assert_eq!((found.producers.check(&retried), found.epochs), (Ok(duplicate), seed.epochs.clone()));
        } else {
            assert!(!is_complete && found.end <= 40 && found.producers.is_empty());
            assert!(found.epochs.iter().all(|(epoch, _)| *epoch == 7), "old records keep their epoch");
        }
        if is_complete {
            assert!(changes > 10, "{changes}");
            break;
        }
    }
}
