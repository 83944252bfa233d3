//! AlterDemotion (16020, kq only), v0. Demotes a broker, so that it leads only where no other can, or promotes it.

use super::restore_backup::error_fields;
use super::{Api, Context, ServedBy};
use crate::broker::{Broker, cx, respond};
use kq_base::message;
use kq_base::wire::Str;
use kq_meta::controller::set_demoted;
use kq_meta::healing::ManualDemotion;
use kq_meta::{ControllerContext, Refusal, Reply};
use kq_step::Effect;

pub enum AlterDemotion {}

impl Api for AlterDemotion {
    const KEY: i16 = 16020;
    const NAME: &'static str = "AlterDemotion";
    const SERVED: (i16, i16) = (0, 0);
    const AT: ServedBy = ServedBy::Controller;
    type Request<'a> = AlterDemotionRequest;
    type Response<'a> = AlterDemotionResponse<'a>;
}

message! {
    AlterDemotionRequest: key 16020, versions 0..=0, flexible 0;
    struct AlterDemotionRequest {
        broker_id: i32 [0..],
        // False also ends an automatic demotion.
        is_demoted: bool [0..],
        // The demoted broker also leaves the ISRs that can spare it.
        leaves_isrs: bool [0.., tag 0],
    }
}

message! {
    AlterDemotionResponse<'a>: key 16020, versions 0..=0, flexible 0;
    struct AlterDemotionResponse<'a> {
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
        // Confirms the request's field, which a controller of release 0.8.0 ignores.
        leaves_isrs: bool [0.., tag 0],
    }
}

pub(super) fn handle(broker: &mut Broker, cx: Context<'_>, request: AlterDemotionRequest, out: &mut Vec<Effect<'_>>) {
    let to = cx.to;
    let wanted = match (request.is_demoted, request.leaves_isrs) {
        (false, _) => ManualDemotion::None,
        (true, false) => ManualDemotion::KeepsIsrs,
        (true, true) => ManualDemotion::LeavesIsrs,
    };
    let decide = move |controller: &mut ControllerContext| {
        set_demoted(controller, request.broker_id, wanted).map(|()| (Vec::new(), Reply::Done))
    };
    let done = move |_: &Broker, reply: Option<Reply>, out: &mut Vec<Effect<'_>>| {
        let refusal = (!matches!(reply, Some(Reply::Done))).then(|| Refusal::of(reply));
        let (error_code, error_message) = error_fields(refusal.as_ref());
        let leaves_isrs = refusal.is_none() && wanted == ManualDemotion::LeavesIsrs;
        to.reply(&AlterDemotionResponse { error_code, error_message, leaves_isrs }, out);
    };
    broker.metadata.submit_decision(cx!(broker, out), decide, respond(done));
}
