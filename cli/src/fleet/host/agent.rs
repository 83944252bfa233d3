//! Starts and talks to the agent on a host. On first use the executable is compressed and uploaded to the user's cache
//! directory; later runs reuse that copy. The agent exits when its connection closes.

use super::timeout_io::{IdleTimeout, TimeoutPipe};
use super::{Host, MuxSession, Platform, Process, ProcessExit, Wait, agent_program, open_files};
use crate::agent::facts::Facts;
use crate::agent::link::HELLO;
use crate::agent::{AgentRequest, FLAG, Link};
use kq_cli_base::failure::{Failure, Kind};
use kq_cli_base::shell::quoted;
use std::io::{self, PipeReader, Read, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;

/// The shell script that starts the agent. `$1` is the agent's file name, and the remaining arguments are a command
/// prefix such as `sudo -n`. The script prints the host's platform. If the agent is missing, it prints `need`, then reads
/// a line with a size followed by that many bytes. It can run concurrently, including on hosts of different platforms
/// that share a home directory.
const BOOTSTRAP_SCRIPT: &str = r#"
name=$1; shift
for home in "${XDG_CACHE_HOME:-$HOME/.cache}/kq" "/tmp/kq-agent-$(id -u)"; do
  mkdir -p "$home" 2>/dev/null && [ -w "$home" ] && [ -O "$home" ] && break
done
if ! [ -w "$home" ] || ! [ -O "$home" ]; then
  echo "there is no folder of this user's own for kq: neither ~/.cache/kq nor $home" >&2; exit 1
fi
glibc=$(getconf GNU_LIBC_VERSION 2>/dev/null)
platform=$(uname -m)-${glibc#glibc }
echo "$platform"
agent=$home/$name-$platform
if ! [ -x "$agent" ]; then
  echo need
  read -r size || exit 1
  new=$home/new-$(uname -n)-$$
  if ! { head -c "$size" | gzip -dc >"$new" && chmod 755 "$new"; }; then
    rm -f "$new"; echo "kq cannot be put into $home" >&2; exit 1
  fi
  "$new" --version >/dev/null </dev/null || { rm -f "$new"; exit 126; }
  mv -f "$new" "$agent" || exit 1
  for old in "$home"/agent-*; do case $old in "$home/$name"-*) ;; *) rm -f "$old" ;; esac; done
  find "$home" -name 'new-*' -mmin +60 -exec rm -f {} + 2>/dev/null
fi
exec "$@" "$agent" "#;

/// The exit code of the script if the host cannot run the agent.
const CANNOT_EXECUTE: i32 = 126;
/// How long to wait for the stderr and exit status of a failed agent.
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);
/// Extra timeout for uploading the executable over a slow network.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(60);

/// A running agent.
pub struct Agent {
    host: Arc<dyn Host>,
    /// The command that precedes the agent's, such as `sudo -n`.
    prefix: &'static [&'static str],
    link: Link,
    timeout: IdleTimeout,
    /// The name of the latest request.
    last_request: &'static str,
    /// `None` while the agent is disconnected to save open files.
    stderr: Option<TimeoutPipe<PipeReader>>,
    wait: Option<Wait>,
    session: Option<MuxSession>,
    pub facts: Facts,
    pub platform: Platform,
}

impl Agent {
    /// Starts the agent as the login user.
    ///
    /// # Errors
    /// The host is unreachable, or cannot store or run the executable.
    pub fn start(host: &Arc<dyn Host>) -> Result<Agent, Failure> {
        Agent::start_with(host, &[])
    }

    /// Starts the agent as root, using `sudo -n` unless the login user is root.
    ///
    /// # Errors
    /// As for [`Agent::start`], or sudo requires a password.
    pub fn start_as_root(host: &Arc<dyn Host>) -> Result<Agent, Failure> {
        let agent = Agent::start(host)?;
        if agent.facts.uid == 0 {
            return Ok(agent);
        }
        Agent::start_with(host, &["sudo", "-n"]).map_err(|failure| match failure.kind {
            Kind::Unreachable => failure,
            _ => Failure { message: format!("{} cannot use sudo on {}", agent.facts.user, host.name()), ..failure }
                .hint("allow sudo without a password or a terminal, or log in as root with --ssh-user"),
        })
    }

    fn start_with(host: &Arc<dyn Host>, prefix: &'static [&'static str]) -> Result<Agent, Failure> {
        let name = agent_program::name().map_err(|failure| failure.on(host.name()))?;
        let words: Vec<String> = std::iter::once(name.as_str()).chain(prefix.iter().copied()).map(quoted).collect();
        let script = format!("set -- {}\n{BOOTSTRAP_SCRIPT}{FLAG}", words.join(" "));
        let Process { stdin, stdout, stderr, wait, session } = host.start(&script)?;
        let idle_timeout = IdleTimeout::new(host.response_timeout());
        let failed = |error: io::Error| Failure::new("AGENT", "cannot configure a pipe").because(error).on(host.name());
        let stdout = TimeoutPipe::new(stdout, &idle_timeout).map_err(failed)?;
        let link = Link::new(Box::new(stdout), Box::new(TimeoutPipe::new(stdin, &idle_timeout).map_err(failed)?));
        let mut agent = Agent {
            host: Arc::clone(host),
            prefix,
            link,
            stderr: Some(TimeoutPipe::new(stderr, &idle_timeout).map_err(failed)?),
            timeout: idle_timeout,
            last_request: "handshake",
            wait: Some(wait),
            session,
            facts: Facts::local(),
            platform: Platform::default(),
        };
        let line = agent.link.line().map_err(|error| agent.connection_failure(error))?;
        agent.platform = Platform::parse(&line)
            .ok_or_else(|| agent.connection_failure(io::Error::other(format!("unexpected platform `{line}`"))))?;
        let mut line = agent.link.line().map_err(|error| agent.connection_failure(error))?;
        if line == "need" {
            agent.send_program()?;
            line = agent.link.line().map_err(|error| agent.connection_failure(error))?;
        }
        let facts = line.strip_prefix(HELLO).and_then(|text| serde_json::from_str(text).ok());
        agent.facts = facts
            .ok_or_else(|| agent.connection_failure(io::Error::other(format!("unexpected handshake `{line}`"))))?;
        Ok(agent)
    }

    fn send_program(&mut self) -> Result<(), Failure> {
        let name = self.host.name();
        let packed = agent_program::packed(name, &self.platform).map_err(|failure| failure.on(name))?;
        self.timeout.set(self.host.response_timeout() + UPLOAD_TIMEOUT);
        let out = self.link.raw();
        let sent = writeln!(out, "{}", packed.len()).and_then(|()| out.write_all(&packed)).and_then(|()| out.flush());
        sent.map_err(|error| self.connection_failure(error))
    }

    /// Sends a request and waits for the response.
    ///
    /// # Errors
    /// The agent's failure, tagged with the host name, or a broken connection.
    pub fn call<A: AgentRequest>(&mut self, question: &A) -> Result<A::Response, Failure> {
        self.begin(question)?;
        self.end::<A>()
    }

    /// Like [`Agent::call`], but returns `None` as soon as `cancel` is set. The connection is then closed, and the
    /// agent exits once it has finished the request.
    ///
    /// # Errors
    /// As for [`Agent::call`].
    pub(crate) fn call_unless<A: AgentRequest>(
        &mut self,
        request: &A,
        cancel: &Arc<AtomicBool>,
    ) -> Result<Option<A::Response>, Failure> {
        self.begin(request)?;
        self.timeout.cancel_on(Some(Arc::clone(cancel)));
        let response = self.receive_response::<A>();
        self.timeout.cancel_on(None);
        match response {
            Ok(response) => {
                self.disconnect_if_scarce();
                response.map(Some).map_err(|failure| failure.on(self.host.name()))
            }
            Err(_) if cancel.load(Ordering::SeqCst) => {
                self.link = closed_link();
                Ok(None)
            }
            Err(error) => Err(self.connection_failure(error)),
        }
    }

    /// Sends a request that is followed by more frames. Exchange them over [`Agent::link`], then call [`Agent::end`].
    ///
    /// # Errors
    /// The connection is broken.
    pub fn begin<A: AgentRequest>(&mut self, question: &A) -> Result<(), Failure> {
        if self.stderr.is_none() {
            *self = Agent::start_with(&self.host, self.prefix)?;
        }
        self.last_request = A::NAME;
        self.timeout.set(self.host.response_timeout() + question.idle_timeout());
        self.link.send_request(A::NAME, question).map_err(|error| self.connection_failure(error))
    }

    /// The connection, for use between [`Agent::begin`] and [`Agent::end`].
    pub fn link(&mut self) -> &mut Link {
        &mut self.link
    }

    /// Waits for the response.
    ///
    /// # Errors
    /// As for [`Agent::call`].
    pub fn end<A: AgentRequest>(&mut self) -> Result<A::Response, Failure> {
        let answer = self.receive_response::<A>().map_err(|error| self.connection_failure(error))?;
        self.disconnect_if_scarce();
        answer.map_err(|failure| failure.on(self.host.name()))
    }

    /// Closes the session if there are too few open files for all hosts. The next request starts another agent.
    fn disconnect_if_scarce(&mut self) {
        if open_files::batch_max().is_some() {
            self.link = closed_link();
            self.stderr = None;
            self.wait = None;
            self.session = None;
        }
    }

    fn receive_response<A: AgentRequest>(&mut self) -> io::Result<Result<A::Response, Failure>> {
        let name = self.host.name();
        self.link.receive_response(|reason| kq_cli_base::stall::report(format!("{name}: {reason}")))
    }

    pub fn host(&self) -> &Arc<dyn Host> {
        &self.host
    }

    /// Turns a connection error into a failure, preferring the agent's stderr as the more informative cause.
    pub(crate) fn connection_failure(&mut self, error: io::Error) -> Failure {
        let name = self.host.name();
        let mut stderr = String::new();
        let silence = self.timeout.get();
        self.timeout.set(EXIT_TIMEOUT);
        // Closing the connection makes the agent exit, if it has not already.
        self.link = closed_link();
        if error.kind() == io::ErrorKind::TimedOut {
            let message =
                format!("{name} stopped responding: no reply to the {} request for {silence:?}", self.last_request);
            return Failure { kind: Kind::Unreachable, ..Failure::new("SILENT", message) }
                .hint(format!("the host may be overloaded or blocked on a disk; check with `ssh {name} uptime`"))
                .on(name);
        }
        if let Some(pipe) = &mut self.stderr {
            let _ = pipe.take(4096).read_to_string(&mut stderr);
        }
        let ended = self.wait.take().and_then(|ended| {
            let (exit_sender, exit_receiver) = channel();
            thread::spawn(move || exit_sender.send(ended()));
            exit_receiver.recv_timeout(EXIT_TIMEOUT).ok()?.ok()
        });
        let why = stderr.trim().lines().last().map_or_else(|| error.to_string(), str::to_owned);
        let failure = Failure::new("AGENT", format!("the kq agent on {name} exited")).because(why).on(name);
        match ended {
            Some(ProcessExit::Code(CANNOT_EXECUTE)) => {
                Failure { kind: Kind::Preflight, message: format!("{name} cannot run kq"), ..failure }.hint(
                    "a host needs Linux with glibc 2.17 or later; if the home directory is mounted with noexec, set \
                     XDG_CACHE_HOME on the host to another directory",
                )
            }
            Some(ProcessExit::Code(_)) => {
                failure.hint(format!("check that the home directory on {name} has free space"))
            }
            _ => Failure { kind: Kind::Unreachable, ..failure }
                .hint(format!("the connection was lost; check with `ssh {name} true`")),
        }
    }
}

fn closed_link() -> Link {
    Link::new(Box::new(io::empty()), Box::new(io::sink()))
}
