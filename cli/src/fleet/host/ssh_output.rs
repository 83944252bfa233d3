//! Decides from the output of ssh whether to connect again, and selects the lines to show.
//!
//! A server beyond its `MaxStartups` drops connections, and a later attempt succeeds. But a refusal by a jump host or by PAM
//! ends with the same words, and repeating that gets the address banned. Only verbose output distinguishes them: it shows
//! whether a login had begun, and only then does a master keep the stderr of its proxy. So a closed connection is repeated
//! once verbosely, and after that only if the output proves a drop. Any other text is shown and not interpreted.

/// What ssh prints if nothing answers on a port.
const NO_ANSWER: [&str; 4] = ["timed out", "No route to host", "Connection refused", "is unreachable"];
/// How ssh reports that it has made no TCP connection. A later timeout may be that of a jump host, or of a busy server.
const CONNECT_FAILED: &str = "connect to host";
/// How a jump host reports that it has not reached the next host.
const FORWARDING_FAILED: &str = "open failed";
/// What ssh prints if the other end has closed the connection.
const CLOSED: [&str; 3] = ["Connection closed by", "Connection reset by", "Broken pipe"];
/// What ssh prints about the exchange of versions, with which a connection begins.
const VERSION_EXCHANGE: [&str; 3] = ["_exchange_identification", "banner exchange", "Local version string"];
/// What a server sends instead of its version when it drops a connection.
const OVERLOADED: &str = "Exceeded MaxStartups";
const PROXY_STARTED: &str = "debug1: Executing proxy";
const SERVER_ANSWERED: &str = "debug1: Remote protocol version";
const LOGIN_BEGAN: &str = "SSH2_MSG_SERVICE_ACCEPT received";
/// Older and newer releases differ.
const LOGIN_SUCCEEDED: [&str; 2] = ["Authenticated to ", "Authentication succeeded"];
/// The beginnings of the lines that verbose output adds, and of others that give no reason.
const NOISE: [&str; 9] = [
    "debug",
    "OpenSSH_",
    "Authenticated to ",
    "Transferred: ",
    "Bytes per second",
    "Warning: Permanently",
    "Killed by signal",
    "Disconnected from ",
    "stdio forwarding failed",
];
/// ssh prints the error last, but may follow it with a line or two about its consequences.
const SHOWN_LINES_MAX: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Nothing answers on the host.
    Down,
    /// A server has closed the connection before any login, or the output is not verbose and cannot tell.
    Dropped,
    /// A server has closed the connection during the login, as it does if PAM denies the account.
    ClosedInLogin,
    /// The proxy has ended without a message, as `ssh -q` does.
    SilentProxy,
    Other,
}

/// Returns the verdict, and what ssh said. `log` is ssh's own. `stderr` has the output of its proxy, and the login banner.
pub(crate) fn diagnose(log: &str, stderr: &str) -> (Verdict, String) {
    // ssh prints errors in its arguments or configuration before it opens the log.
    let Some(last) = reasons(log).next_back() else { return (Verdict::Other, last_lines(stderr)) };
    let own = last_lines(log);
    if last.contains(CONNECT_FAILED) && has(last, &NO_ANSWER) {
        return (Verdict::Down, own);
    }
    if !has(last, &CLOSED) {
        return (Verdict::Other, own);
    }
    if log.contains(SERVER_ANSWERED) {
        return (if is_in_login(log) { Verdict::ClosedInLogin } else { Verdict::Other }, own);
    }
    // Output that is not verbose mentions no proxy.
    if !log.contains(PROXY_STARTED) || log.contains(OVERLOADED) {
        return (Verdict::Dropped, own);
    }

    let stderr = without_banners(stderr);
    let verdict = proxy_verdict(&stderr);
    let of_proxy = last_lines(&stderr);
    if of_proxy.is_empty() {
        return (verdict, own);
    }
    // Only debug lines tell a login banner from an error, and ssh does not pass -v on to a ProxyCommand.
    let source = if stderr.contains("debug1: ") { "the jump host" } else { "the ProxyCommand also printed" };
    (verdict, format!("{last}; {source}: {of_proxy}"))
}

/// Removes what a verbose proxy prints during a login, except the last lines of a refusal, which no debug line follows.
fn without_banners(stderr: &str) -> String {
    let lines: Vec<&str> = stderr.lines().collect();
    let last_debug = lines.iter().rposition(|line| line.starts_with("debug")).unwrap_or_default();
    let mut is_logging_in = false;
    let mut kept = Vec::new();
    for (index, line) in lines.into_iter().enumerate() {
        is_logging_in = (is_logging_in || line.contains(LOGIN_BEGAN)) && !has(line, &LOGIN_SUCCEEDED);
        if !is_logging_in || line.starts_with("debug") || index > last_debug {
            kept.push(line);
        }
    }
    kept.join("\n")
}

/// Judges a proxy that has ended before the host answered.
fn proxy_verdict(stderr: &str) -> Verdict {
    if reasons(stderr).any(|line| line.contains(FORWARDING_FAILED) && has(line, &NO_ANSWER)) {
        return Verdict::Down;
    }
    if !reasons(stderr).all(|line| has(line, &CLOSED)) {
        return Verdict::Other;
    }
    if is_in_login(stderr) {
        return Verdict::ClosedInLogin;
    }
    if has(stderr, &VERSION_EXCHANGE) {
        return Verdict::Dropped;
    }
    if reasons(stderr).next().is_none() { Verdict::SilentProxy } else { Verdict::Other }
}

fn has(output: &str, texts: &[&str]) -> bool {
    texts.iter().any(|text| output.contains(text))
}

fn is_in_login(output: &str) -> bool {
    output.rsplit_once(LOGIN_BEGAN).is_some_and(|(_, rest)| !has(rest, &LOGIN_SUCCEEDED))
}

fn last_lines(output: &str) -> String {
    let lines: Vec<&str> = reasons(output).collect();
    lines[lines.len().saturating_sub(SHOWN_LINES_MAX)..].join("; ")
}

/// The lines that may give a reason.
fn reasons(output: &str) -> impl DoubleEndedIterator<Item = &str> {
    let is_noise = |line: &str| {
        line.is_empty()
            || line.contains("bad configuration options")
            || NOISE.iter().any(|start| line.starts_with(start))
    };
    output.lines().map(str::trim).filter(move |line| !is_noise(line)).map(|line| line.trim_start_matches("ssh: "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_failed_tcp_connection_shows_that_a_host_is_down() {
        for (line, verdict) in [
            ("ssh: connect to host kq2 port 22: Connection timed out", Verdict::Down),
            ("Connection to UNKNOWN port 65535 timed out", Verdict::Other),
            ("Connection to 192.0.2.1 port 22 timed out", Verdict::Other),
        ] {
            assert_eq!(diagnose(line, "").0, verdict, "{line}");
        }
    }

    /// The story `racks_jump_host` has a real jump host, but its sshd runs without PAM.
    #[test]
    fn only_a_drop_before_the_login_is_repeated() {
        let closed = "Connection closed by 192.0.2.1 port 22";
        let before = format!(
            "debug1: Connection established.\r\nkex_exchange_identification: read: Connection reset by peer\r\n{closed}\r\n"
        );
        let during = format!("{SERVER_ANSWERED} 2.0\r\ndebug1: {LOGIN_BEGAN}\r\n{closed}\r\n");
        let proxied = format!("{PROXY_STARTED} command: exec ssh\r\nConnection closed by UNKNOWN port 65535\r\n");
        let too_many = "Received disconnect from 192.0.2.1 port 22:2: Too many authentication failures\r\n\
                        Disconnected from 192.0.2.1 port 22\r\n";
        let banner = "Authorized use only. Permission denied to others.\n";
        let greeted =
            format!("debug1: Local version string\r\ndebug1: {LOGIN_BEGAN}\r\n{banner}debug1: Offering key\r\n");
        let forwarded = format!("{greeted}Authenticated to jump\r\ndebug1: channel 0: free\r\n");
        let refused = format!("{greeted}a@jump: Permission denied (publickey).\r\n");
        for (log, stderr, verdict, shown) in [
            (proxied.as_str(), forwarded.as_str(), Verdict::Dropped, "UNKNOWN port 65535"),
            (
                proxied.as_str(),
                refused.as_str(),
                Verdict::Other,
                "65535; the jump host: a@jump: Permission denied (publickey).",
            ),
            (closed, "", Verdict::Dropped, closed),
            (before.as_str(), "", Verdict::Dropped, closed),
            (during.as_str(), banner, Verdict::ClosedInLogin, closed),
            (too_many, banner, Verdict::Other, "Too many authentication failures"),
            (proxied.as_str(), before.as_str(), Verdict::Dropped, closed),
            (proxied.as_str(), during.as_str(), Verdict::ClosedInLogin, closed),
            (proxied.as_str(), too_many, Verdict::Other, "Too many authentication failures"),
            (proxied.as_str(), "The token has expired\n", Verdict::Other, "also printed: The token has expired"),
            (proxied.as_str(), "", Verdict::SilentProxy, "UNKNOWN port 65535"),
        ] {
            let (found, reason) = diagnose(log, stderr);
            assert_eq!(found, verdict, "{log}{stderr}");
            assert!(reason.ends_with(shown) && !reason.contains("Authorized"), "{reason}");
        }
    }
}
