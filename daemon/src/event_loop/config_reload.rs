//! Serves `POST /config/reload`. A worker thread reads the configuration, and the loop applies it.

use super::{Completion, EventLoop};
use crate::admin::reload::{self, ConfigRead};
use crate::http::Page;
use crate::http::calls::LocalNode;
use kq_step::Input;
use tokio::sync::oneshot;

const NOT_SERVING: &str = "kqd is starting or stopping";

impl EventLoop {
    /// Starts reading the configuration, or refuses the request.
    pub(super) fn request_reload(&mut self, reply: oneshot::Sender<Page>) {
        if self.is_serving() {
            self.executor.config_reader.start(reply, self.executor.mailbox.sender(Completion::Config));
        } else {
            let _ = reply.send(reload::unavailable(NOT_SERVING).into());
        }
    }

    /// Applies the configurations that have been read, and answers their requests.
    pub(super) fn finish_reloads(&mut self) {
        for ConfigRead { reply, settings } in self.executor.config_reader.take_finished() {
            let response = match settings {
                Ok(_) if !self.is_serving() => reload::unavailable(NOT_SERVING),
                Ok(settings) => {
                    let changes = self.node.status().preview_reload(&settings);
                    self.step(Input::Reload(settings.into()));
                    reload::report(&changes)
                }
                Err(problems) => reload::report_invalid(&problems),
            };
            let _ = reply.send(response.into());
        }
    }
}
