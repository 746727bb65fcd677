//! Whether this machine can carry one more drill.

use std::fs;

/// The shares of the processor time and of the memory that must be free.
const IDLE_MIN: f64 = 0.3;
const MEMORY_MIN: f64 = 0.15;
/// The shortest measurement, in hundredths of a second of all processors.
const TICKS_MIN: f64 = 50.0;

/// The idle and the total processor time at the last measurement.
#[derive(Default)]
pub struct Capacity(f64, f64);

impl Capacity {
    /// Whether enough was free since the last call. False if that cannot be measured.
    pub fn has_room(&mut self) -> bool {
        let [stat, memory] = ["/proc/stat", "/proc/meminfo"]
            .map(|file| fs::read_to_string(file).unwrap_or_default());
        self.update(&stat, &memory).unwrap_or(false)
    }

    fn update(&mut self, stat: &str, memory: &str) -> Option<bool> {
        let numbers = |text: &str, name: &str| -> Option<Vec<f64>> {
            let line = text.lines().find_map(|line| line.strip_prefix(name))?;
            Some(line.split_whitespace().map_while(|word| word.parse().ok()).take(8).collect())
        };
        let times = numbers(stat, "cpu ")?;
        let now = Capacity(times.get(3)? + times.get(4)?, times.iter().sum());
        let idle = now.0 - self.0;
        let total = now.1 - self.1;
        *self = now;
        let free =
            numbers(memory, "MemAvailable:")?.first()? / numbers(memory, "MemTotal:")?.first()?;
        Some(total >= TICKS_MIN && idle >= IDLE_MIN * total && free >= MEMORY_MIN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn busy_processors_or_little_memory_leave_no_room() {
        let mut capacity = Capacity::default();
        let memory = |free| format!("MemTotal: 100 kB\nMemAvailable: {free} kB");
        assert_eq!(capacity.update("cpu  100 0 0 900 0", &memory(50)), Some(true));
        assert_eq!(capacity.update("cpu  280 0 0 920 0", &memory(50)), Some(false));
        assert_eq!(capacity.update("cpu  280 0 0 1120 0", &memory(5)), Some(false));
    }
}
