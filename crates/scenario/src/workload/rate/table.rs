//! Finds the headings, the times and the rates among the cells of a CSV file.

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
        [1..=255, 0, ..] => encoding_rs::UTF_16LE,
        [0, 1..=255, ..] => encoding_rs::UTF_16BE,
        _ if std::str::from_utf8(&bytes).is_ok() => encoding_rs::UTF_8,
        _ => encoding_rs::WINDOWS_1252,
    };
    // A byte-order mark has priority.
    Ok(encoding.decode(&bytes).0.replace("\r\n", "\n").replace('\r', "\n").replace('\x1a', ""))
}

/// The delimiters that the text may have, the most likely first.
pub fn delimiters(text: &str) -> Vec<u8> {
    if let Some([delimiter, ..]) = text.strip_prefix("sep=").map(str::as_bytes) {
        return vec![*delimiter];
    }
    let lines: Vec<_> =
        text.lines().filter(|line| line.contains(char::is_numeric)).take(SAMPLE).collect();
    let counts = [b'\t', b';', b'|', b',']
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
    /// The texts above the times and above the rates: titles, the heading, and a unit.
    pub captions: [Vec<&'a str>; 2],
}

impl Table {
    pub fn parse(text: &str, delimiter: u8) -> Result<Table, RateError> {
        let mut reader = csv::ReaderBuilder::new();
        reader.delimiter(delimiter).has_headers(false).flexible(true);
        let mut rows: Vec<Vec<Cell>> = vec![];
        let mut line = 1;
        let mut counted = 0;
        for record in reader.from_reader(text.as_bytes()).into_records().flatten() {
            // The reader's position is before the empty lines.
            let start = record.position().map_or(counted, |position| position.byte() as usize);
            let start =
                text.len() - text.get(start..).unwrap_or_default().trim_start_matches('\n').len();
            line += text[counted..start].matches('\n').count() as u64;
            counted = start;
            let cell = |text: &str| Cell { line, text: text.trim().trim_matches('"').into() };
            let row: Vec<_> = record.iter().map(cell).collect();
            let is_annotation = ["sep=", "#group", "#datatype", "#default"]
                .iter()
                .any(|start| row[0].text.starts_with(start));
            if row.iter().any(|cell| !cell.text.is_empty()) && !is_annotation {
                rows.push(row);
            }
        }
        if has_series_as_rows(&rows) {
            let width = rows.iter().map(Vec::len).max().unwrap_or(0);
            rows.retain(|row| 2 * row.len() > width);
            let column =
                |at| rows.iter().map(|row| row.get(at).cloned().unwrap_or_default()).collect();
            rows = (0..width).map(column).collect();
        }
        let is_value = |cell: &&Cell| is_time(&cell.text) || numbers::split(&cell.text).is_some();
        let is_written = |cell: &Cell| number(&cell.text).is_none() && is_time(&cell.text);
        let has_values = |row: &Vec<Cell>| {
            let values = row
                .iter()
                .filter(|cell| is_value(cell) || is_missing(&cell.text) && !cell.text.is_empty());
            values.count() > 1
                && row.iter().any(|cell| is_time(&cell.text))
                && (!has_word(&row[0].text, TOTAL_WORDS) || row.iter().any(is_written))
        };
        let head = rows.iter().position(has_values).ok_or(RateError::NoRows)?;
        let words = |at: &usize| {
            rows[*at].iter().filter(|cell| !cell.text.is_empty() && !is_time(&cell.text)).count()
        };
        let is_header = |at: &usize| rows[*at].iter().any(|cell| is_time_heading(&cell.text));
        let header = (0..head).rev().max_by_key(|at| (words(at).min(2), is_header(at), words(at)));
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

    /// The column of the times, and those of further parts: the time of day after a date, or the hour and the minute.
    fn time_columns(&self, width: usize, named: Option<usize>) -> (usize, Vec<usize>) {
        let find =
            |is_so: &dyn Fn(usize) -> bool| (0..width).find(|at| Some(*at) != named && is_so(*at));
        let has = |column, is_so: fn(Written) -> bool| {
            self.has_mostly(column, |cell| {
                number(cell).is_none() && Written::parse(cell).is_some_and(is_so)
            })
        };
        let date = find(&|at| has(at, |time| time.clock.is_none()));
        let [hour, minute] = [3600.0, 60.0].map(|unit| {
            find(&|at| {
                captions::time_unit(self.heading(at)) == Some(unit)
                    && self.has_mostly(at, |cell| cell.parse::<u8>().is_ok())
            })
        });
        match (date, find(&|at| has(at, |time| time.dates.is_none())), hour, minute) {
            (Some(date), Some(clock), ..) => return (date, vec![clock]),
            (Some(date), _, Some(hour), minute) => {
                return (date, [hour].into_iter().chain(minute).collect());
            }
            (None, None, Some(hour), Some(minute)) => return (hour, vec![minute]),
            _ => {}
        }
        let has_digits = |cell: &str| cell.contains(char::is_numeric);
        let has_more = (0..width).filter(|at| self.has_mostly(*at, is_time)).count() > 2;
        let first = find(&|at| has(at, |time| time.clock.is_some()))
            .or_else(|| find(&|at| self.has_mostly(at, is_surely_time)))
            .or_else(|| {
                find(&|at| is_time_heading(self.heading(at)) && self.has_mostly(at, has_digits))
            })
            .or_else(|| {
                find(&|at| self.has_mostly(at, is_time) && !(has_more && self.is_index(at)))
            });
        (first.unwrap_or(0), vec![])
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

    /// Chooses the columns, and leaves out totals, notes, and the rows without a rate. `name`: the heading of the
    /// rates.
    pub fn columns(&self, name: Option<&str>) -> Result<Columns<'_>, RateError> {
        let width =
            self.rows[self.header.unwrap_or(self.head)..].iter().map(Vec::len).max().unwrap_or(0);
        let headings = |all: &[usize]| {
            all.iter()
                .map(|at| self.heading(*at).to_string())
                .filter(|name| !name.is_empty())
                .collect()
        };
        // Cells without a heading have an error of their own.
        let width =
            self.header.map(|row| self.rows[row].len()).filter(|own| *own > 1).unwrap_or(width);
        let exact = (0..width).find(|at| Some(self.heading(*at)) == name);
        let named = exact.or((0..width).find(|at| {
            name.is_some_and(|name| self.heading(*at).eq_ignore_ascii_case(name.trim()))
        }));
        let (time, clock) = self.time_columns(width, named);
        let others: Vec<_> = (0..width).filter(|at| *at != time && !clock.contains(at)).collect();
        let is_rate = |cell: &str| {
            !is_surely_time(cell)
                && DECIMALS.iter().any(|decimal| decimal.rate(cell, 1.0).is_some())
        };
        let mut numeric: Vec<_> =
            others.iter().copied().filter(|at| self.has_mostly(*at, is_rate)).collect();
        if numeric.len() > 1 {
            numeric.retain(|at| *at > time || !self.is_index(*at));
        }
        let rate = match (named, &numeric[..]) {
            (Some(column), _) => column,
            (None, _) if name.is_some() => return Err(RateError::Column(headings(&others))),
            (None, [only]) => *only,
            // Its first cell gives the error.
            (None, []) => others
                .iter()
                .copied()
                .find(|at| self.has_mostly(*at, |_| true))
                .ok_or(RateError::NoRows)?,
            (None, all) => return Err(RateError::Column(headings(all))),
        };
        let last =
            (self.head..self.rows.len()).rfind(|row| is_time(self.text(*row, time))).unwrap_or(0);
        let mut times = vec![];
        let mut rates = vec![];
        let mut previous = None::<usize>;
        for row in self.header.map_or(0, |header| header + 1)..self.rows.len() {
            let Some(cell) = self.rows[row].get(rate).filter(|cell| !is_missing(&cell.text)) else {
                continue;
            };
            let text = self.text(row, time);
            let is_outside = row < self.head || row > last;
            // A time with a mistake still begins with a digit.
            let is_remark =
                !is_time(text) && (!text.starts_with(char::is_numeric) || !is_rate(&cell.text));
            let is_total = self.rows[row].iter().any(|cell| has_word(&cell.text, TOTAL_WORDS));
            if is_remark && (is_outside || is_total || text == self.heading(time)) {
                continue;
            }
            let header = self.header.map(|header| self.rows[header].len());
            let is_number = |cell: &Cell| cell.text.parse::<f64>().is_ok();
            if header
                .is_some_and(|width| width > 1 && self.rows[row].get(width).is_some_and(is_number))
            {
                return Err(RateError::ExtraCell(cell.line));
            }
            let text = self.time(row, time, &clock);
            let is_other_series = |before: usize| {
                others.iter().any(|at| {
                    !numeric.contains(at)
                        && *at != rate
                        && self.text(before, *at) != self.text(row, *at)
                })
            };
            if times.last().into_iter().chain(times.first()).any(|other: &Cell| other.text == text)
                && previous.is_some_and(is_other_series)
            {
                return Err(RateError::SeveralSeries(cell.line));
            }
            times.push(Cell { line: self.rows[row].get(time).unwrap_or(cell).line, text });
            rates.push(cell);
            previous = Some(row);
        }
        if rates.len() > ROWS_MAX {
            return Err(RateError::TooManyRows(ROWS_MAX));
        }
        let header = self.header.unwrap_or(self.head);
        let below = |column| (header..self.head).map(move |row| self.text(row, column));
        let titles = (0..header).map(|row| self.text(row, 0));
        let captions = [below(time).collect(), titles.chain(below(rate)).collect()];
        Ok(Columns { times, rates, captions })
    }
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
