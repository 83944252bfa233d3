//! Client that pipelines config changes: it changes a config and reverts it, then deletes the topic and alters it. Each
//! change must be decided against the previous one, even though that is not durable yet.

use crate::workloads::client::{Client, Cx, read};
use kq::api::create_topics::{CreatableTopic, CreateTopicsRequest, CreateTopicsResponse};
use kq::api::delete_topics::{DeleteTopicState, DeleteTopicsRequest, DeleteTopicsResponse};
use kq::api::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse};
use kq::api::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};
use kq_base::types::{ErrorCode, Millis};

const CREATE_VERSION: i16 = 7;
const DELETE_VERSION: i16 = 6;
const ALTER_VERSION: i16 = 1;
const DESCRIBE_VERSION: i16 = 4;
/// Kafka's resource type for topics.
const TOPIC: i8 = 2;
const NAME: &str = "tuned";
const SETTING: &str = "delete.retention.ms";
/// Maximum time that a node's metadata may lag, in milliseconds.
const BEHIND_MS_MAX: Millis = 1_000;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Step {
    #[default]
    Create,
    /// Sets the config to 1, 2 and 1 again.
    Change,
    /// Polls the config, starting at this time.
    Verify(Millis),
    Delete,
}

#[derive(Default)]
pub struct ConfigAdmin {
    step: Step,
    /// Number of pending responses.
    open: usize,
    /// Error codes received in this step.
    codes: Vec<ErrorCode>,
}

fn set(cx: &mut Cx<'_>, value: &'static str) {
    let config = AlterableConfig { name: SETTING.into(), config_operation: 0, value: Some(value.into()) };
    let resource = AlterConfigsResource { resource_type: TOPIC, resource_name: NAME.into(), configs: vec![config] };
    cx.send(ALTER_VERSION, &IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false });
}

fn altered(bytes: &[u8]) -> i16 {
    read::<IncrementalAlterConfigsResponse<'_>>(bytes, ALTER_VERSION).responses[0].error_code
}

impl Client for ConfigAdmin {
    fn act(&mut self, cx: &mut Cx<'_>) {
        if self.open > 0 {
            return;
        }
        if !cx.busy {
            cx.wake_in = Some(10);
            return;
        }
        self.codes.clear();
        match self.step {
            Step::Create => {
                let topic = CreatableTopic {
                    name: NAME.into(),
                    num_partitions: 1,
                    replication_factor: cx.topics[0].replicas,
                    ..Default::default()
                };
                cx.send(CREATE_VERSION, &CreateTopicsRequest { topics: vec![topic], ..Default::default() });
            }
            Step::Change => ["1", "2", "1"].into_iter().for_each(|value| set(cx, value)),
            Step::Verify(_) => {
                let configuration_keys = Some(vec![SETTING.into()]);
                let resource =
                    DescribeConfigsResource { resource_type: TOPIC, resource_name: NAME.into(), configuration_keys };
                cx.send(DESCRIBE_VERSION, &DescribeConfigsRequest { resources: vec![resource], ..Default::default() });
            }
            Step::Delete => {
                let topic = DeleteTopicState { name: Some(NAME.into()), ..Default::default() };
                cx.send(DELETE_VERSION, &DeleteTopicsRequest { topics: vec![topic], ..Default::default() });
                set(cx, "3");
            }
        }
        self.open = cx.frames.len();
    }

    fn reply(&mut self, cx: &mut Cx<'_>, bytes: &[u8]) {
        self.open -= 1;
        let code = match self.step {
            Step::Create => read::<CreateTopicsResponse<'_>>(bytes, CREATE_VERSION).topics[0].error_code,
            Step::Delete if self.codes.is_empty() => {
                read::<DeleteTopicsResponse<'_>>(bytes, DELETE_VERSION).responses[0].error_code
            }
            Step::Change | Step::Delete => altered(bytes),
            Step::Verify(since) => {
                let response: DescribeConfigsResponse<'_> = read(bytes, DESCRIBE_VERSION);
                let configured = response.results[0].configs.first().and_then(|config| config.value.as_deref());
                let is_late = cx.now > since + BEHIND_MS_MAX;
                if configured == Some("1") {
                    self.step = Step::Delete;
                } else if is_late {
                    cx.oracle.violated(format!("{SETTING} was last set to 1, but is {configured:?}"));
                }
                cx.wake_in = Some(5);
                return;
            }
        };
        self.codes.push(ErrorCode::from_code(code));
        if self.open > 0 {
            return;
        }
        match (self.step, &self.codes[..]) {
            (Step::Create, [ErrorCode::None | ErrorCode::TopicAlreadyExists]) => self.step = Step::Change,
            (Step::Change, [ErrorCode::UnknownTopicOrPartition, ..]) => self.step = Step::Create,
            (Step::Change, codes) if codes.iter().all(|code| code.is_none()) => self.step = Step::Verify(cx.now),
            (Step::Delete, [ErrorCode::None, ErrorCode::None]) => {
                cx.oracle.violated(format!("{SETTING} was set on a deleted topic"));
            }
            (Step::Delete, [ErrorCode::None | ErrorCode::UnknownTopicOrPartition, _]) => {
                self.step = Step::Create;
                // The next round begins at another node.
                cx.hang_up = Some(1 + cx.rng.below(20));
                return;
            }
            _ => {}
        }
        cx.wake_in = Some(1 + cx.rng.below(10));
    }

    fn disconnected(&mut self) {
        self.open = 0;
    }

    fn is_idle(&self) -> bool {
        self.open == 0
    }

    fn name(&self) -> String {
        "the config client".to_owned()
    }
}
