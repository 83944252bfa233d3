//! DescribeDemotions (16021, kq only), v0. Lists the demoted brokers in this broker's metadata.

use super::{Api, Context};
use crate::broker::Broker;
use kq_base::message;
use kq_base::wire::Str;
use kq_step::Effect;

pub enum DescribeDemotions {}

impl Api for DescribeDemotions {
    const KEY: i16 = 16021;
    const NAME: &'static str = "DescribeDemotions";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = DescribeDemotionsRequest;
    type Response<'a> = DescribeDemotionsResponse<'a>;
}

message! {
    DescribeDemotionsRequest: key 16021, versions 0..=0, flexible 0;
    struct DescribeDemotionsRequest {
    }
}

message! {
    DescribeDemotionsResponse<'a>: key 16021, versions 0..=0, flexible 0;
    struct DescribeDemotionsResponse<'a> {
        error_code: i16 [0..],
        brokers: Vec<DemotedBroker<'a>> [0..],
    }
    struct DemotedBroker<'a> {
        broker_id: i32 [0..],
        is_manual: bool [0..],
        // Why the controller has demoted it.
        cause: Option<Str<'a>> [0.., null 0..],
        // An operator has also taken it out of the ISRs that can spare it.
        leaves_isrs: bool [0.., tag 0],
    }
}

pub(super) fn handle(broker: &mut Broker, cx: Context<'_>, _: DescribeDemotionsRequest, out: &mut Vec<Effect<'_>>) {
    let brokers = broker.state.image.tables().demotions.iter().map(|(id, demotion)| DemotedBroker {
        broker_id: *id,
        is_manual: demotion.is_manual,
        cause: demotion.cause.as_deref().map(Into::into),
        leaves_isrs: demotion.is_manual && demotion.leaves_isrs,
    });
    cx.to.reply(&DescribeDemotionsResponse { error_code: 0, brokers: brokers.collect() }, out);
}
