//! Finds the headings, the times and the rates among the cells of a CSV file.
//!
//! Rejected: the crate csv-nose for the dialect. It splits the rows `1,5;2` and `2,5;3` at their decimal commas.

use std::io::{self, Read};

use super::captions;
use super::numbers::{self, DECIMALS, is_missing};
use super::times::Written;
use crate::error::RateError;

const ROWS_MAX: usize = 100_000;
/// The limits of a file. A file may have titles, and an empty line after each row.
const LINES_MAX: usize = 3 * ROWS_MAX;
const BYTES_MAX: usize = 200 << 20;
/// How many rows show what a column has.
const SAMPLE: usize = 200;
/// The beginnings of words in the headings of times, and in the rows of totals.
const TIME_WORDS: &str = "time date zeit datum uhrzeit epoch unix elapsed offset heure fecha hora";
const TOTAL_WORDS: &str = "total subtotal sum average avg mean max min gesamt mittel durchschnitt";

/// A cell, with its line in the file.
#[derive(Debug, Clone, Default)]
pub struct Cell {
    pub line: u64,
    pub text: String,
}

/// Reads UTF-8, UTF-16 or Windows-1252, and stops at the limits.
pub fn decode(mut file: impl Read) -> Result<String, RateError> {
    let mut bytes = vec![];
    let mut breaks = [0, 0];
    let failed = |error: io::Error| RateError::Unreadable(error.to_string());
    while let count @ 1.. = file.by_ref().take(1 << 20).read_to_end(&mut bytes).map_err(failed)? {
        for byte in bytes[bytes.len() - count..].iter().filter(|byte| matches!(byte, b'\n' | b'\r'))
        {
            breaks[usize::from(*byte == b'\r')] += 1;
        }
        if breaks[0].max(breaks[1]) > LINES_MAX {
            return Err(RateError::TooManyRows(ROWS_MAX));
        } else if bytes.len() > BYTES_MAX {
            return Err(RateError::TooLarge(BYTES_MAX));
        }
    }
    let encoding = match bytes[..] {
        [b'P', b'K', 3, 4, ..] | [0xd0, 0xcf, 0x11, 0xe0, ..] => return Err(RateError::Workbook),
        _ if std::str::from_utf8(&bytes).is_ok() => encoding_rs::UTF_8,
        _ => encoding_rs::WINDOWS_1252,
    };
    // A byte-order mark selects UTF-16.
    Ok(encoding.decode(&bytes).0.replace("\r\n", "\n").replace('\r', "\n").replace('\x1a', ""))
}

/// The delimiters that the text may have, the most likely first.
pub fn delimiters(text: &str) -> Vec<u8> {
    if let Some([delimiter, ..]) = text.strip_prefix("sep=").map(str::as_bytes) {
        return vec![*delimiter];
    }
    let lines: Vec<_> =
        text.lines().filter(|line| line.contains(char::is_numeric)).take(SAMPLE).collect();
    let counts = b"\t;|,"
        .map(|sign| (sign, lines.iter().filter(|line| line.as_bytes().contains(&sign)).count()));
    let most = counts.iter().map(|(_, count)| *count).max().unwrap_or(0);
    counts
        .iter()
        .filter(|(sign, count)| 2 * count >= most && (*count > 0 || *sign == b','))
        .map(|(sign, _)| *sign)
        .collect()
}

fn has_word(text: &str, words: &str) -> bool {
    let text = text.to_lowercase();
    text.split(|c: char| !c.is_alphabetic())
        .any(|own| words.split(' ').any(|word| own.starts_with(word)))
}

fn number(cell: &str) -> Option<f64> {
    DECIMALS.iter().find_map(|decimal| decimal.parse(cell))
}

/// Whether a cell is a time wherever it is.
fn is_surely_time(cell: &str) -> bool {
    number(cell).map_or_else(|| Written::parse(cell).is_some(), |number| number >= 1e9)
}

fn is_time(cell: &str) -> bool {
    number(cell).is_some() || Written::parse(cell).is_some()
}

fn is_rate(cell: &str) -> bool {
    !is_surely_time(cell) && DECIMALS.iter().any(|decimal| decimal.rate(cell, 1.0).is_some())
}

fn is_time_heading(heading: &str) -> bool {
    heading == "t"
        || has_word(heading, TIME_WORDS)
        || heading.len() > 2 && captions::time_unit(heading).is_some()
}

/// The cells of a file, with one time in each row.
pub struct Table {
    rows: Vec<Vec<Cell>>,
    /// The number of rows before the first value.
    head: usize,
    /// The row of the headings.
    header: Option<usize>,
}

/// The parts of a table that make up a curve.
pub struct Columns<'a> {
    pub times: Vec<Cell>,
    pub rates: Vec<&'a Cell>,
    /// The texts above the times: the heading, and a unit.
    pub time_captions: Vec<&'a str>,
    /// The texts above the rates: titles, the heading, and a unit.
    pub rate_captions: Vec<&'a str>,
}

/// The positions of the columns of a table.
struct Layout {
    time: usize,
    /// The further parts of the time: see [`Table::time_columns`].
    clock: Vec<usize>,
    rate: usize,
    /// The other columns without numbers. They may name the series of a row.
    labels: Vec<usize>,
}

impl Table {
    /// Splits the text into cells, and finds the first values and their headings.
    pub fn parse(text: &str, delimiter: u8) -> Result<Table, RateError> {
        let mut rows = read_rows(text, delimiter);
        if has_series_as_rows(&rows) {
            rows = transpose(rows);
        }
        let head = rows.iter().position(|row| has_values(row)).ok_or(RateError::NoRows)?;
        // Of equally likely rows, the first one wins.
        let header = (0..head).rev().max_by_key(|at| header_rank(&rows[*at]));
        Ok(Table { rows, head, header })
    }

    /// All cells below the headings.
    pub fn values(&self) -> impl Iterator<Item = &str> {
        self.rows[self.head..].iter().flatten().map(|cell| cell.text.as_str())
    }

    fn text(&self, row: usize, column: usize) -> &str {
        self.rows[row].get(column).map_or("", |cell| &cell.text)
    }

    fn heading(&self, column: usize) -> &str {
        self.header.map_or("", |row| self.text(row, column))
    }

    /// Whether a column has values, and at least half of them have a property.
    fn has_mostly(&self, column: usize, is_so: impl Fn(&str) -> bool) -> bool {
        let cells = (self.head..self.rows.len()).map(|row| self.text(row, column));
        let cells: Vec<_> = cells.filter(|cell| !is_missing(cell)).take(SAMPLE).collect();
        !cells.is_empty() && 2 * cells.iter().filter(|cell| is_so(cell)).count() >= cells.len()
    }

    /// Whether a column only numbers the rows.
    fn is_index(&self, column: usize) -> bool {
        let numbers = (self.head..self.rows.len())
            .map_while(|row| self.text(row, column).parse::<u64>().ok());
        let numbers: Vec<_> = numbers.into_iter().collect();
        ["", "#", "no", "no.", "nr", "nr.", "id", "index", "row", "step"]
            .contains(&self.heading(column).to_lowercase().as_str())
            && numbers.first().is_some_and(|first| *first <= 1)
            && numbers.windows(2).all(|pair| pair[0] + 1 == pair[1])
    }

    /// Whether a column mostly has times that are no plain numbers, and have a property.
    fn has_written_times(&self, column: usize, is_so: fn(Written) -> bool) -> bool {
        self.has_mostly(column, |cell| {
            number(cell).is_none() && Written::parse(cell).is_some_and(is_so)
        })
    }

    /// Whether a column has small integers, and its heading names a unit of this many seconds.
    fn counts_unit(&self, column: usize, seconds: f64) -> bool {
        captions::time_unit(self.heading(column)) == Some(seconds)
            && self.has_mostly(column, |cell| cell.parse::<u8>().is_ok())
    }

    /// The column of the times, and those of further parts: the time of day after a date, or the hour and the minute.
    /// `named`: the column of the rates, if the user has named it.
    fn time_columns(&self, width: usize, named: Option<usize>) -> (usize, Vec<usize>) {
        let candidates = || (0..width).filter(move |at| Some(*at) != named);

        let date = candidates().find(|at| self.has_written_times(*at, |time| time.clock.is_none()));
        let clock =
            candidates().find(|at| self.has_written_times(*at, |time| time.dates.is_none()));
        let hour = candidates().find(|at| self.counts_unit(*at, 3600.0));
        let minute = candidates().find(|at| self.counts_unit(*at, 60.0));
        match (date, clock, hour, minute) {
            (Some(date), Some(clock), _, _) => return (date, vec![clock]),
            (Some(date), None, Some(hour), Some(minute)) => return (date, vec![hour, minute]),
            (Some(date), None, Some(hour), None) => return (date, vec![hour]),
            (None, None, Some(hour), Some(minute)) => return (hour, vec![minute]),
            _ => {}
        }

        // One column has the whole time. The strongest sign first.
        let has_digits = |cell: &str| cell.contains(char::is_numeric);
        let is_headed_as_time =
            |at: &usize| is_time_heading(self.heading(*at)) && self.has_mostly(*at, has_digits);
        // An index is the time only if there are no two other columns for the time and the rate.
        let skips_index = (0..width).filter(|at| self.has_mostly(*at, is_time)).count() > 2;
        let may_be_time =
            |at: &usize| self.has_mostly(*at, is_time) && !(skips_index && self.is_index(*at));
        let time = candidates()
            .find(|at| self.has_written_times(*at, |time| time.clock.is_some()))
            .or_else(|| candidates().find(|at| self.has_mostly(*at, is_surely_time)))
            .or_else(|| candidates().find(is_headed_as_time))
            .or_else(|| candidates().find(may_be_time))
            .unwrap_or(0);
        (time, vec![])
    }

    /// Joins the cells of a row that make up its time.
    fn time(&self, row: usize, first: usize, others: &[usize]) -> String {
        let parts: Vec<_> =
            [&first].into_iter().chain(others).map(|at| self.text(row, *at)).collect();
        match parts[..] {
            [date, clock] if clock.contains(':') => format!("{date} {clock}"),
            [hour, minute] if hour.len() < 3 => format!("{hour}:{minute:0>2}"),
            [date, hour] => format!("{date} {hour}:00"),
            [date, hour, minute] => format!("{date} {hour}:{minute:0>2}"),
            _ => parts.concat(),
        }
    }

    /// The number of headings, if there are several.
    fn header_width(&self) -> Option<usize> {
        let width = self.rows[self.header?].len();
        if width > 1 { Some(width) } else { None }
    }

    /// The number of columns. Cells without a heading do not count, because they have an error of their own.
    fn width(&self) -> usize {
        self.header_width().unwrap_or_else(|| {
            self.rows[self.header.unwrap_or(self.head)..].iter().map(Vec::len).max().unwrap_or(0)
        })
    }

    /// The column with this heading, or else with one that differs only in case.
    fn column_named(&self, name: &str, width: usize) -> Option<usize> {
        (0..width)
            .find(|at| self.heading(*at) == name)
            .or_else(|| (0..width).find(|at| self.heading(*at).eq_ignore_ascii_case(name.trim())))
    }

    /// The error that asks the user to choose one of these columns.
    fn column_error(&self, choices: &[usize]) -> RateError {
        let headings = choices.iter().map(|at| self.heading(*at).to_string());
        RateError::Column(headings.filter(|heading| !heading.is_empty()).collect())
    }

    /// Chooses the columns. `name`: the heading of the rates.
    fn layout(&self, name: Option<&str>) -> Result<Layout, RateError> {
        let width = self.width();
        let named = name.and_then(|name| self.column_named(name, width));
        let (time, clock) = self.time_columns(width, named);
        let others: Vec<_> = (0..width).filter(|at| *at != time && !clock.contains(at)).collect();
        if name.is_some() && named.is_none() {
            return Err(self.column_error(&others));
        }

        let mut numeric: Vec<_> =
            others.iter().copied().filter(|at| self.has_mostly(*at, is_rate)).collect();
        if numeric.len() > 1 {
            numeric.retain(|at| *at > time || !self.is_index(*at));
        }
        let rate = match (named, &numeric[..]) {
            (Some(column), _) => column,
            (None, [only]) => *only,
            // Take any column with values. Its first cell gives the error.
            (None, []) => others
                .iter()
                .copied()
                .find(|at| self.has_mostly(*at, |_| true))
                .ok_or(RateError::NoRows)?,
            (None, several) => return Err(self.column_error(several)),
        };
        let labels = others.into_iter().filter(|at| *at != rate && !numeric.contains(at)).collect();
        Ok(Layout { time, clock, rate, labels })
    }

    /// Whether a row is a note, a total, or repeats the headings. `last`: the last row with a time.
    fn is_remark(&self, row: usize, layout: &Layout, last: usize) -> bool {
        let time = self.text(row, layout.time);
        // A time with a mistake still begins with a digit.
        let is_mistyped =
            time.starts_with(char::is_numeric) && is_rate(self.text(row, layout.rate));
        if is_time(time) || is_mistyped {
            return false;
        }
        let is_outside = row < self.head || row > last;
        let is_total = self.rows[row].iter().any(|cell| has_word(&cell.text, TOTAL_WORDS));
        is_outside || is_total || time == self.heading(layout.time)
    }

    /// Whether a row has a number directly after the last column with a heading.
    fn has_extra_cell(&self, row: usize) -> bool {
        let Some(width) = self.header_width() else { return false };
        self.text(row, width).parse::<f64>().is_ok()
    }

    /// Chooses the columns, and leaves out totals, notes, and the rows without a rate. `name`: the heading of the
    /// rates.
    pub fn columns(&self, name: Option<&str>) -> Result<Columns<'_>, RateError> {
        let layout = self.layout(name)?;
        let first = self.header.map_or(0, |header| header + 1);
        let last = (self.head..self.rows.len())
            .rfind(|row| is_time(self.text(*row, layout.time)))
            .unwrap_or(0);

        let mut times: Vec<Cell> = vec![];
        let mut rates = vec![];
        let mut previous_row = None;
        for row in first..self.rows.len() {
            let Some(rate) = self.rows[row].get(layout.rate) else { continue };
            if is_missing(&rate.text) || self.is_remark(row, &layout, last) {
                continue;
            }
            if self.has_extra_cell(row) {
                return Err(RateError::ExtraCell(rate.line));
            }
            let text = self.time(row, layout.time, &layout.clock);
            // Several series either take turns, or each starts again at the first time.
            let is_repeated = times.last().is_some_and(|other| other.text == text)
                || times.first().is_some_and(|other| other.text == text);
            if is_repeated
                && let Some(previous) = previous_row
                && layout.labels.iter().any(|at| self.text(previous, *at) != self.text(row, *at))
            {
                return Err(RateError::SeveralSeries(rate.line));
            }
            let line = self.rows[row].get(layout.time).unwrap_or(rate).line;
            times.push(Cell { line, text });
            rates.push(rate);
            previous_row = Some(row);
        }
        if rates.len() > ROWS_MAX {
            return Err(RateError::TooManyRows(ROWS_MAX));
        }

        let header = self.header.unwrap_or(self.head);
        let titles = (0..header).map(|row| self.text(row, 0));
        let captions = |column| (header..self.head).map(move |row| self.text(row, column));
        Ok(Columns {
            times,
            rates,
            time_captions: captions(layout.time).collect(),
            rate_captions: titles.chain(captions(layout.rate)).collect(),
        })
    }
}

/// Splits a text into rows of cells. Leaves out empty rows and annotations.
fn read_rows(text: &str, delimiter: u8) -> Vec<Vec<Cell>> {
    let mut reader = csv::ReaderBuilder::new();
    reader.delimiter(delimiter).has_headers(false).flexible(true);
    let mut rows = vec![];
    // `line` is the number of the line at the byte `counted`.
    let mut line = 1;
    let mut counted = 0;
    for record in reader.from_reader(text.as_bytes()).into_records().flatten() {
        // The reader's position is before the empty lines.
        let position = record.position().map_or(counted, |position| position.byte() as usize);
        let rest = text.get(position..).unwrap_or_default().trim_start_matches('\n');
        let start = text.len() - rest.len();
        line += text[counted..start].matches('\n').count() as u64;
        counted = start;

        let cell = |text: &str| Cell { line, text: text.trim().trim_matches('"').into() };
        let row: Vec<_> = record.iter().map(cell).collect();
        let is_annotation = ["sep=", "#group", "#datatype", "#default"]
            .iter()
            .any(|prefix| row[0].text.starts_with(prefix));
        if row.iter().any(|cell| !cell.text.is_empty()) && !is_annotation {
            rows.push(row);
        }
    }
    rows
}

/// Turns columns into rows. Leaves out short rows, such as titles.
fn transpose(mut rows: Vec<Vec<Cell>>) -> Vec<Vec<Cell>> {
    let width = rows.iter().map(Vec::len).max().unwrap_or(0);
    rows.retain(|row| 2 * row.len() > width);
    (0..width)
        .map(|at| rows.iter().map(|row| row.get(at).cloned().unwrap_or_default()).collect())
        .collect()
}

/// Whether a row has a time and another value, and is not a total.
fn has_values(row: &[Cell]) -> bool {
    let is_value = |text: &str| {
        is_time(text) || numbers::split(text).is_some() || is_missing(text) && !text.is_empty()
    };
    let values = row.iter().filter(|cell| is_value(&cell.text)).count();
    if values < 2 || !row.iter().any(|cell| is_time(&cell.text)) {
        return false;
    }
    // A series may be named like a total, but then its rows have a date or a time of day.
    !has_word(&row[0].text, TOTAL_WORDS)
        || row.iter().any(|cell| number(&cell.text).is_none() && is_time(&cell.text))
}

/// The greater, the more likely a row has the headings. Two texts count most, then a heading of times, then more texts.
fn header_rank(row: &[Cell]) -> (usize, bool, usize) {
    let texts = row.iter().filter(|cell| !cell.text.is_empty() && !is_time(&cell.text)).count();
    let has_time_heading = row.iter().any(|cell| is_time_heading(&cell.text));
    (texts.min(2), has_time_heading, texts)
}

/// Whether one row has all times.
fn has_series_as_rows(rows: &[Vec<Cell>]) -> bool {
    let count = |row: &Vec<Cell>| row.iter().filter(|cell| is_surely_time(&cell.text)).count();
    let is_named = |row: &Vec<Cell>| {
        let values: Vec<_> = row[1..].iter().filter(|cell| !cell.text.is_empty()).collect();
        is_time_heading(&row[0].text)
            && values.len() > 1
            && values.iter().all(|cell| is_time(&cell.text))
    };
    let rows = &rows[..rows.len().min(SAMPLE)];
    let with_times: Vec<_> = rows.iter().filter(|row| row.len() > 2 && count(row) > 0).collect();
    let has_numbers_below = rows.last().is_some_and(|last| count(last) == 0);
    matches!(with_times[..], [only] if count(only) > 1 && has_numbers_below)
        || with_times.is_empty() && rows.iter().filter(|row| is_named(row)).count() == 1
}
