//! Reads from the output of ssh why a connection has failed.
//!
//! A server beyond its `MaxStartups` drops connections, and a later attempt succeeds. But a refusal by a jump host or by PAM
//! ends with the same words, and repeating that gets the address banned. Only verbose output distinguishes them: it shows
//! whether a login had begun, and only then does a master keep the stderr of its proxy.

/// What ssh prints if nothing answers on a port.
const NO_ANSWER: [&str; 4] = ["timed out", "No route to host", "Connection refused", "is unreachable"];
/// How ssh reports that it has made no TCP connection. A later timeout may be that of a jump host, or of a busy server.
const CONNECT_FAILED: &str = "connect to host";
/// What ssh prints if the other end has closed the connection.
const CLOSED: [&str; 5] =
    ["_exchange_identification", "Connection closed by", "Connection reset by", "Broken pipe", "MaxStartups"];
/// What a proxy prints for a reason that another attempt does not change.
const REFUSED: [&str; 6] =
    ["open failed", "Permission denied", "verification failed", "resolve", "Too many auth", "not found"];
/// How a jump host reports that it has not reached the next host.
const FORWARDING_FAILED: &str = "open failed";
const LOGIN_BEGAN: &str = "SSH2_MSG_SERVICE_ACCEPT received";
/// Older and newer releases differ.
const LOGIN_SUCCEEDED: [&str; 2] = ["Authenticated to ", "Authentication succeeded"];
/// The beginnings of the lines that verbose output adds, and of others that give no reason.
const NOISE: [&str; 7] = [
    "debug",
    "OpenSSH_",
    "Authenticated to ",
    "Transferred: ",
    "Bytes per second",
    "Warning: Permanently",
    "Killed by signal",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Nothing answers on the host.
    Down,
    /// A server has closed the connection before any login, as far as the output shows.
    Dropped,
    /// A server has closed the connection during the login, as it does if PAM denies the account.
    ClosedInLogin,
    Other,
}

/// Returns the verdict, and the line that gives the reason. `log` is ssh's own, and `stderr` has the output of its proxy.
pub(crate) fn diagnose(log: &str, stderr: &str) -> (Verdict, String) {
    let has = |line: &str, texts: &[&str]| texts.iter().any(|text| line.contains(text));
    // ssh prints errors in its arguments or configuration before it opens the log.
    let Some(own) = reasons(log).next_back() else {
        return (Verdict::Other, reasons(stderr).next_back().unwrap_or_default().to_owned());
    };

    if let Some(line) = reasons(stderr).rfind(|line| has(line, &REFUSED) || has(line, &NO_ANSWER)) {
        let is_down = line.contains(FORWARDING_FAILED) && has(line, &NO_ANSWER);
        return (if is_down { Verdict::Down } else { Verdict::Other }, format!("the jump host: {line}"));
    }
    if has(own, &NO_ANSWER) {
        return (if own.contains(CONNECT_FAILED) { Verdict::Down } else { Verdict::Other }, own.to_owned());
    }
    if !reasons(log).any(|line| has(line, &CLOSED)) {
        return (Verdict::Other, own.to_owned());
    }

    let of_proxy = reasons(stderr).next_back().map(|line| format!("the jump host: {line}"));
    let is_in_login =
        |output: &str| output.rsplit_once(LOGIN_BEGAN).is_some_and(|(_, rest)| !has(rest, &LOGIN_SUCCEEDED));
    if is_in_login(log) {
        return (Verdict::ClosedInLogin, own.to_owned());
    }
    let verdict = if is_in_login(stderr) { Verdict::ClosedInLogin } else { Verdict::Dropped };
    (verdict, of_proxy.unwrap_or_else(|| own.to_owned()))
}

/// ssh prints the actual error last, after banners and warnings. Only a count may follow.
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
    fn a_connection_that_is_closed_during_the_login_is_no_drop() {
        let closed = "Connection closed by 192.0.2.1 port 22";
        let before = format!(
            "debug1: Connection established.\r\nkex_exchange_identification: read: Connection reset by peer\r\n{closed}\r\n"
        );
        assert_eq!(diagnose(&before, ""), (Verdict::Dropped, closed.to_owned()));

        let during = format!("debug1: {LOGIN_BEGAN}\r\ndebug1: Server accepts key: id_ed25519\r\n{closed}\r\n");
        assert_eq!(diagnose(&during, ""), (Verdict::ClosedInLogin, closed.to_owned()));
        assert_eq!(diagnose(&before, &during), (Verdict::ClosedInLogin, format!("the jump host: {closed}")));
    }
}
