//! One curve, in the ways in which people save it.

use std::io::{Read, repeat};

use super::{RateFile, RatePlan};

fn read(bytes: impl Read, options: &str) -> Result<Vec<(u64, f64)>, String> {
    let file: RateFile =
        serde_yaml::from_str(&format!("{{file: a.csv, speed: 60, {options}}}")).unwrap();
    let plan = RatePlan::read(file, bytes).map_err(|error| error.to_string())?;
    Ok(plan.corners().map(|(at, rate)| (at.as_secs(), (rate * 1e6).round() / 1e6)).collect())
}

fn parse(text: &str) -> Result<Vec<(u64, f64)>, String> {
    read(text.as_bytes(), "")
}

#[test]
fn exports_and_spreadsheets_give_the_same_curve() {
    for text in [
        "1756684800,12.5\n1756688400,1500\n",
        "\"Time\",\"rate\"\r\n1756684800000,12.5\r\n1756686600000,\r\n1756688400000,1.5e3\r\n,\r\n",
        "sep=,\n\"Time\",\"rate\"\n2025-09-01 00:00:00,12.5 req/s\n2025-09-01 01:00:00,1.5K req/s",
        "time\trate\r2025-09-01T00:00:00Z\t12.5\r2025-09-01T03:00:00+02:00\t1500\r",
        "Zeit;Rate\n01.09.2025 00:00;12,5\n01.09.2025 01:00;1.500\n",
        "Time,rate,\n9/1/2025 11:30 PM,12.5,\n9/2/2025 12:30 AM,\"1,500\",\n",
        "Time,rate\n01/09/25 23:30,12.5\n02/09/25 00:30,1500\n",
        "0:00, 12.5\n1:00, 1 500\n",
        "23:30,12.5\n0:30,1500\n",
        "Traffic, 1 Sep 2025\n\nTime,Requests\n,req/s\n0:00,12.5\n1:00,1500\nTotal,1512.5\nExported 2025\n",
        "Time,Requests\nTotal,90750\nh,rpm\n0,750\n1,90000\n",
        "minute,Requests (1/min)\n0,750\n60,90000\n",
        ",Host,,Rate,Time,Note\n,a,,12.5,0:00,\n,a,,N/A,0:30,gap\n,a,,#N/A,0:40,\n,a,,1500,1:00,peak\n",
        ",timestamp,value\n0,1756684800,12.5\n1,1756688400,1500\n",
        "rate,seconds\n12.5,0\n1500,3600\n",
        "Datum;Uhrzeit;Rate\n1.9.2025;23:30;12,5\n2.9.2025;00:30;1500\n",
        "Time,rate\n\"Mon, Sep 1, 2025 11:30 PM\",12.5\n\"Tue, Sep 2, 2025 12:30 AM\",1500\n",
        "Zeit;Rate\n31. März 2025 23:30;12,5\n1. April 2025 00:30;1500\n",
        "Time,rate\n30-Sep-25 23:30,12.5\n01-Oct-25 00:30,1500\n",
        "Time,rate\n2025-09-01 01:00,1500\n2025-09-01 00:00,12.5\n",
        "Series,2025-09-01 00:00,2025-09-01 01:00\nrequests,12.5,1500\n",
        "hour_of_day,requestsPerMinute\n0,750\n1,90000\n",
        "Requests per minute\nminutos,GET /m\n0,750\n60,90000\n",
        "Time,increase(requests_total[5m])\n0:00,3750\n1:00,450000\n",
        "Time,sum(count_over_time({}[1m]))\n0:00,750\n1:00,90000\n",
        "Time,rate(requests_total[5m]) * 60\n0:00,750\n1:00,90000\n",
        "Time,increase(requests_total[5m]) / 300\n0:00,12.5\n1:00,1500\n",
        "Time,Hourly requests\n0:00,45000\n1:00,5400000\n",
        "Time,k req/s\n0:00,0.0125\n1:00,1.5\n",
        "Time,a\n0:00,12500 mreq/s\n1:00,1500 req/s\n",
        "@timestamp per 60 seconds,Count of records\n0:00,750\n1:00,90000\n",
        "query,group,time,value\nsum:hits{*},*,0:00,12.5\nsum:hits{*},*,1:00,1500\n",
        "Time,rate(latency_count[5m])\n0:00,12.5\n1:00,1500\n",
        "Elapsed (mm:ss),krps\n00:00,0.0125\n60:00,1.5\n",
        "Time,GET /m\n2026/3/13 下午12:30:00,12.5\n2026/3/13 下午1:30:00,1500\n",
        "date,hour,rate\n2026-03-13,23,12.5\n2026-03-14,0,1500\n",
        "hour,minute,rate\n9,5,12.5\n10,5,1500\n",
        "step,after,rate\n1,0,12.5\n2,3600,1500\n",
        "Time,rate\n202603132330,12.5\n202603140030,1500\n",
        "Time,rate\n20260313T233000Z,12.5\n20260314T003000Z,1500\n",
        "Time,rate\n0930,12.5\n1030,1500\n",
        "Time,rate\n9.30,12.5\n10.30,1500\n",
        "Time;rate\n13.03.2026 9.30;12,5\n13.03.2026 10.30;1500\n",
        "Time,rate\n13/Mar/2026:23:30:00 +0000,12.5\n14/Mar/2026:00:30:00 +0000,1500\n",
        "Time,rate\n0 days 00:00:00,12.5\n0 days 01:00:00,1500\n",
        "time,0,3600\nrate,12.5,1500\n",
        "t,r\n0,12.5 c/s\n3600,1.5K msg/s\n",
        "t,r\n0,750 rpm\n3600,90 Kreq/min\n",
        "Time;req\n46357,41667;12,5\n46357,45833;1500\n",
        "Time,req\n0.416667,12.5\n0.458333,1500\n",
        "Time,rate\n2025-10-26 02:30+02:00,12.5\n2025-10-26 02:30+01:00,1500\n",
    ] {
        assert_eq!(parse(text), Ok(vec![(0, 12.5), (60, 1_500.0)]), "{text}");
    }
    let windows =
        b"Zeit;Gr\xf6\xdfe;B\n31. M\xe4rz 2025 23:30;12,5;1\n1. Apr. 2025 00:30;1\xa0500;2\n";
    assert_eq!(read(&windows[..], "column: Größe"), Ok(vec![(0, 12.5), (60, 1_500.0)]));
    assert_eq!(read(&b"t,a,b\n0,1,0\n60,2,4\n"[..], "column: b"), Ok(vec![(0, 0.1), (1, 4.0)]));
}

#[test]
fn local_times_continue_across_a_change_of_the_clocks() {
    for (day, times) in [
        ("2025-10-26", ["02:00", "02:30", "02:00", "02:30"]),
        ("2025-11-02", ["01:30", "01:00", "01:30", "02:00"]),
        ("2025-03-30", ["01:00", "01:30", "03:00", "03:30"]),
    ] {
        let mut rows: Vec<_> =
            times.iter().zip(1..).map(|(time, rate)| format!("{day} {time},{rate}\n")).collect();
        for _ in ["oldest first", "newest first"] {
            let expected = vec![(0, 1.0), (30, 2.0), (60, 3.0), (90, 4.0)];
            assert_eq!(parse(&rows.concat()), Ok(expected), "{rows:?}");
            rows.reverse();
        }
    }
    let hourly = parse("2025-10-26 01:00,1\n2025-10-26 02:00,2\n2025-10-26 02:00,3\n");
    assert_eq!(hourly.unwrap()[2], (120, 3.0));
}

#[test]
fn number_with_two_readings_is_decided_by_the_file_or_refused() {
    for (text, options, expected) in [
        ("0;800\n60;1.200\n120;900\n", "", 1_200.0),
        ("0,800\n60,1.200\n120,900\n", "", 1_200.0),
        ("0;800\n60;1,200\n120;900\n", "", 1_200.0),
        ("1.12.2026 10:00;800\n1.12.2026 10:01;1.234\n", "", 1_234.0),
        ("0,2.345\n60,1.234\n", "", 1.234),
        ("0;2,345\n60;1,234\n", "", 1.234),
        ("0;2500\n60;1.234\n", "", 1.234),
        ("t;a;b\n0;2.345;0,5\n60;1.234;1\n", "column: a", 1_234.0),
        ("0;2.345\n60;1.234\n", "decimal: comma", 1_234.0),
    ] {
        assert_eq!(read(text.as_bytes(), options).map(|all| all[1].1), Ok(expected), "{text}");
    }
    let days = "01/02/2026,1\n02/02/2026,2\n";
    assert_eq!(read(days.as_bytes(), "date_order: day-first").unwrap()[1].0, 1_440);
    assert_eq!(read(&b"46357,1\n46358,2\n"[..], "time_unit: days").unwrap()[1].0, 1_440);
    for (text, expected) in [
        (
            "0;2.345\n60;1.234\n",
            "line 1: `2.345` may be 2.345 or 2345; set `decimal: point` or `decimal: comma`",
        ),
        ("0,800\n60,1.234\n", "line 2: `1.234` may be 1.234 or 1234"),
        (days, "may be 1 February or 2 January; set `date_order: day-first`"),
        ("46357,1\n46358,2\n", "`time_unit: days`"),
    ] {
        assert!(parse(text).unwrap_err().contains(expected), "{text}: {:?}", parse(text));
    }
}

#[test]
fn errors_name_their_line() {
    for (text, expected) in [
        ("t,a,b\n0,1,2\n", "`column`"),
        ("t,a\n0,1\n\n60,1\n30,2\n90,1\n", "line 5: expected a time"),
        ("t,a\n0,1\n60,5 ms\n", "line 3: expected a rate"),
        ("t,a\n0,1\n60,5 MB/s\n", "line 3: expected a rate"),
        ("t,a\n0:00,1\nnoon,2\n13:00,3\n", "line 3: expected a time"),
        ("t,a\n0:00,1\n1:00,2\n2:7O,3\n", "line 4: expected a time"),
        ("t,a\n1.76726E+12,1\n1.76727E+12,2\n", "line 2: expected a time"),
        ("t,host,a\n0:00,x,1\n0:00,y,2\n1:00,x,1\n", "line 3 has the time of an earlier line"),
        ("host,t,a\nx,0:00,1\nx,1:00,2\ny,0:00,1\n", "line 4 has the time of an earlier line"),
        ("t,increase(a[$__interval])\n0:00,1\n1:00,2\n", "set `per`"),
        ("t,count\n0:00,1\n1:00,2\n", "set `per`"),
        ("0,-1\n", "line 1: expected a rate"),
        ("t,a\n", "no row has a time and a rate"),
        ("t,a\n0:00,900\n0:05,1,250\n", "line 3 has more cells"),
        ("t,http_requests_total\n0,10\n60,70\n", "counter"),
        ("Time,a\n3rd hour,10\n4th hour,70\n", "line 2: expected a time"),
        ("0,1\n9000000,1\n", "24 h"),
        ("PK\x03\x04", "save it as CSV"),
    ] {
        assert!(parse(text).unwrap_err().contains(expected), "{text}: {:?}", parse(text));
    }
}

#[test]
fn endless_file_is_refused() {
    assert!(read(repeat(b'\n'), "").unwrap_err().contains("more than 100000 rows"));
}

#[test]
fn stage_may_be_zero_and_invalid_rate_gives_one_error() {
    let parse = |first: &str| {
        let rate = format!("[{{hold: {first}, for: 1s}}, {{ramp: 9/s, for: 5s}}]");
        let text = format!(
            "name: s\ntarget: {{local: {{zones: {{a: 1}}}}}}\nworkload: {{client: store, model: set, rate: {rate}}}"
        );
        crate::Scenario::parse("s.yaml", &text, &[])
            .map(|scenario| scenario.workload.unwrap().rate.first().per_second())
    };
    assert_eq!(
        ["0/s", "0", "0.0/min", "0.5/s"].map(|rate| parse(rate).unwrap()),
        [0.1, 0.1, 0.1, 0.5]
    );
    assert_eq!(parse("fast").unwrap_err().len(), 1);
}
