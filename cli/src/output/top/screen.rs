//! The live terminal view. A background thread samples the cluster, so that key presses are handled immediately.

use super::sample::{BROKERS, GROUPS, Sort, TOPICS, sort_tables};
use crate::output::{Section, printable_field, section};
use kq_cli_base::failure::Failure;
use kq_cli_base::wait;
use kq_client::procedures::activity::{FENCED, Sample};
use ratatui::Frame;
use ratatui::crossterm::event::{self, Event, KeyCode, KeyModifiers};
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::{Color, Modifier, Style};
use ratatui::text::{Line, Span};
use ratatui::widgets::{Cell, Paragraph, Row, Table};
use serde_json::Value;
use std::sync::mpsc::{Receiver, TryRecvError, sync_channel};
use std::time::Duration;

/// Poll interval for input and new samples.
const TICK: Duration = Duration::from_millis(50);

/// State of the terminal view.
struct Screen {
    sample: Sample,
    sort: Sort,
    /// Scroll offset of the topic and group tables.
    scroll: usize,
    error: Option<String>,
}

pub(crate) fn run(
    mut sample: impl FnMut() -> Result<Sample, Failure> + Send + 'static,
    interval: Duration,
    sort: Sort,
) -> Result<(), Failure> {
    // Take the first sample before entering full-screen mode, so that a connection error is printed normally.
    let picture = sample()?;
    kq_cli_base::stall::mute();
    let (sender, pictures) = sync_channel(1);
    std::thread::spawn(move || {
        let mut pause = interval.min(Duration::from_millis(500));
        loop {
            wait::pause(pause);
            pause = interval;
            if sender.send(sample()).is_err() {
                return;
            }
        }
    });
    let broken = |error: std::io::Error| Failure::new("TERMINAL", "cannot use the terminal").because(error);
    let mut terminal = ratatui::try_init().map_err(broken)?;
    let mut screen = Screen { sample: picture, sort, scroll: 0, error: None };
    sort_tables(&mut screen.sample, sort);
    let outcome = screen.event_loop(&mut terminal, &pictures).map_err(broken);
    ratatui::try_restore().map_err(broken)?;
    outcome
}

impl Screen {
    fn event_loop(
        &mut self,
        terminal: &mut ratatui::DefaultTerminal,
        pictures: &Receiver<Result<Sample, Failure>>,
    ) -> std::io::Result<()> {
        let mut changed = true;
        loop {
            match pictures.try_recv() {
                Ok(Ok(picture)) => {
                    self.sample = picture;
                    self.error = None;
                    changed = true;
                    sort_tables(&mut self.sample, self.sort);
                }
                Ok(Err(failure)) => {
                    self.error = Some(failure.message);
                    changed = true;
                }
                Err(TryRecvError::Empty) => {}
                Err(TryRecvError::Disconnected) => return Ok(()),
            }
            if std::mem::take(&mut changed) {
                terminal.draw(|frame| self.draw(frame))?;
            }
            if !event::poll(TICK)? {
                continue;
            }
            changed = true;
            let Event::Key(key) = event::read()? else { continue };
            match key.code {
                KeyCode::Char('q') | KeyCode::Esc => return Ok(()),
                KeyCode::Char('c') if key.modifiers.contains(KeyModifiers::CONTROL) => return Ok(()),
                KeyCode::Char('s') => {
                    self.sort = self.sort.next();
                    sort_tables(&mut self.sample, self.sort);
                }
                KeyCode::Down | KeyCode::Char('j') => self.scroll += 1,
                KeyCode::Up | KeyCode::Char('k') => self.scroll = self.scroll.saturating_sub(1),
                _ => {}
            }
            let most = self.sample.topics.len().max(self.sample.groups.len()).saturating_sub(1);
            self.scroll = self.scroll.min(most);
        }
    }

    fn draw(&self, frame: &mut Frame<'_>) {
        let picture = &self.sample;
        let rows = |count: usize| u16::try_from(count).unwrap_or(u16::MAX).saturating_add(2);
        let room = frame.area().height.saturating_sub(2);
        let brokers = rows(picture.brokers.len()).min(room / 3);
        let groups = rows(picture.groups.len()).min((room - brokers) / 2);
        let parts = Layout::vertical([
            Constraint::Length(1),
            Constraint::Length(brokers),
            Constraint::Min(0),
            Constraint::Length(groups),
            Constraint::Length(1),
        ]);
        let [head, top, middle, bottom, foot] = parts.areas(frame.area());
        frame.render_widget(Paragraph::new(self.summary_line()), head);
        table(frame, top, &section("", BROKERS, &picture.brokers), 0);
        table(frame, middle, &section("", TOPICS, &picture.topics), self.scroll);
        table(frame, bottom, &section("", GROUPS, &picture.groups), self.scroll);
        let keys = format!("q quit   s sort by {}   arrows scroll", self.sort.next().as_str());
        frame.render_widget(Paragraph::new(keys).style(Style::new().add_modifier(Modifier::DIM)), foot);
    }

    fn summary_line(&self) -> Line<'_> {
        if let Some(error) = &self.error {
            return Line::from(Span::styled(printable_field(error), Style::new().fg(Color::Red)));
        }
        let picture = &self.sample;
        let partitions: usize = picture.topics.iter().map(|topic| topic.partitions).sum();
        let behind: usize = picture.topics.iter().map(|topic| topic.out_of_sync).sum();
        let records: f64 = picture.topics.iter().filter_map(|topic| topic.records_s).sum();
        let text = format!(
            "{} brokers   {} topics   {partitions} partitions   {behind} out of sync   {} records/s   by {}",
            picture.brokers.len(),
            picture.topics.len(),
            short(records, 1_000.0),
            self.sort.as_str()
        );
        Line::from(Span::styled(text, Style::new().add_modifier(Modifier::BOLD)))
    }
}

/// Draws a section as a table, with human-readable units.
fn table(frame: &mut Frame<'_>, area: Rect, rows: &Section, above: usize) {
    let shown = area.height.saturating_sub(1) as usize;
    let text = |name: &str, value: &Value| match value {
        Value::Null => "-".to_owned(),
        Value::String(text) => printable_field(text),
        Value::Number(number) if name.ends_with("bytes") || name.ends_with("bytes_s") => {
            short(number.as_f64().unwrap_or(0.0), 1_024.0)
        }
        Value::Number(number) if name.ends_with("_s") || name == "lag" => {
            short(number.as_f64().unwrap_or(0.0), 1_000.0)
        }
        value => value.to_string(),
    };
    let names: Vec<String> = rows.columns.iter().map(|column| column.0.replace('_', "-").to_uppercase()).collect();
    // Clamp the scroll offset so that some rows stay visible.
    let above = above.min(rows.rows.len().saturating_sub(shown.saturating_sub(1).max(1)));
    let cells: Vec<Vec<String>> = rows.rows[above..]
        .iter()
        .take(shown)
        .map(|row| rows.columns.iter().zip(row).map(|(column, value)| text(column.0, value)).collect())
        .collect();
    let widths = names.iter().enumerate().map(|(at, name)| {
        let widest = cells.iter().map(|row| Span::raw(row[at].as_str()).width()).max().unwrap_or(0).max(name.len());
        Constraint::Length(u16::try_from(widest).unwrap_or(u16::MAX))
    });
    let widths: Vec<Constraint> = widths.collect();
    let body = cells.iter().map(|row| {
        Row::new(row.iter().zip(&names).map(|(text, name)| {
            let alarm = (name == "OUT-OF-SYNC" && text != "0") || (name == "STATE" && text == FENCED);
            let style = if alarm { Style::new().fg(Color::Red) } else { Style::new() };
            Cell::from(text.as_str()).style(style)
        }))
    });
    let head = Row::new(names.iter().map(String::as_str)).style(Style::new().fg(Color::Cyan));
    frame.render_widget(Table::new(body, widths).header(head).column_spacing(2), area);
}

/// Formats a number with at most three digits: `12`, `3.4k`, `56M`.
fn short(value: f64, step: f64) -> String {
    let mut value = value;
    let mut unit = 0;
    while value >= step * 0.9995 && unit < 5 {
        value /= step;
        unit += 1;
    }
    let digits = usize::from(unit > 0 && value < 9.95);
    format!("{value:.digits$}{}", ["", "k", "M", "G", "T", "P"][unit])
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_client::procedures::activity::{Broker, Group, Topic};
    use ratatui::Terminal;
    use ratatui::backend::TestBackend;

    #[test]
    fn numbers_are_short() {
        let check = |value: f64, step: f64, want: &str| assert_eq!(short(value, step), want);
        check(0.0, 1e3, "0");
        check(999.0, 1e3, "999");
        check(3_400.0, 1e3, "3.4k");
        check(123_456_789.0, 1e3, "123M");
        check(1_048_576.0, 1_024.0, "1.0M");
        check(f64::MAX, 1e3, &short(f64::MAX, 1e3));
    }

    #[test]
    fn screen_shows_brokers_topics_and_groups() {
        let broker = Broker { id: 1, host: "kq1".into(), state: "up", bytes: Some(5 << 30), ..Broker::default() };
        let topic = Topic { name: "orders".into(), partitions: 6, records_s: Some(1_234.5), ..Topic::default() };
        let group = Group { name: "billing".into(), state: "Stable".into(), lag: Some(70_000), ..Group::default() };
        let picture = Sample { brokers: vec![broker], topics: vec![topic], groups: vec![group] };
        let screen = Screen { sample: picture, sort: Sort::Lag, scroll: 3, error: None };
        let mut terminal = Terminal::new(TestBackend::new(110, 12)).unwrap();
        terminal.draw(|frame| screen.draw(frame)).unwrap();
        let cells = terminal.backend().buffer().content.chunks(110);
        let text: Vec<String> =
            cells.map(|row| row.iter().map(|cell| cell.symbol()).collect::<String>().trim_end().to_owned()).collect();
        expect_test::expect![[r#"
            1 brokers   1 topics   6 partitions   0 out of sync   1.2k records/s   by lag
            BROKER  HOST  STATE  LEADERS  OUT-OF-SYNC  SIZE-BYTES  IN-BYTES-S  OUT-BYTES-S  REQUESTS-S  CONNECTIONS
            1       kq1   up     0        0            5.0G        -           -            -           -

            TOPIC   PARTITIONS  OUT-OF-SYNC  RECORDS-S  IN-BYTES-S  SIZE-BYTES  LAG
            orders  6           0            1.2k       -           -           0


            GROUP    STATE   MEMBERS  LAG  RECORDS-S
            billing  Stable  0        70k  -

            q quit   s sort by size   arrows scroll"#]]
        .assert_eq(&text.join("\n"));
    }
}
