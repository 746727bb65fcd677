//! What really happened in a drill, according to the simulated system.

pub struct Reality {
    /// The name of each check of the scenario, and the truth about its requirement.
    pub truths: Vec<(&'static str, Truth)>,
    /// Whether a healthy system must pass, and a clearly broken one must fail.
    pub is_well_designed: bool,
    /// For a failure message.
    pub description: String,
}

/// The truth about one requirement. Lower values are better.
#[derive(Debug, Clone)]
pub struct Truth {
    /// The lowest and the highest value that the definition of the figure allows. They differ, for example, by the
    /// duration of a request.
    pub best: f64,
    pub worst: f64,
    pub limit: f64,
    /// Whether the limit leaves room, and the scenario gives the check what it needs.
    pub is_clear: bool,
    /// What a value must add to twice the limit, so that the drill has to show it. Infinite if the scenario does not
    /// give the check what it needs for that.
    pub margin: f64,
    pub figures: Vec<Figure>,
}

/// The true value of a figure that the check may report.
#[derive(Debug, Clone)]
pub struct Figure {
    pub name: String,
    /// The name of the figure that has its resolution. Without one, it must be exact.
    pub resolution: Option<String>,
    pub value: f64,
    pub tolerance: f64,
}

impl Truth {
    pub fn is_broken(&self) -> bool {
        self.best > self.limit
    }

    pub fn is_clearly_broken(&self) -> bool {
        self.best > 2.0 * self.limit + self.margin
    }

    pub fn is_met(&self) -> bool {
        self.worst <= self.limit
    }

    pub fn of_count(best: usize, worst: usize, limit: u32) -> Truth {
        let best = best as f64;
        let worst = worst as f64;
        let limit = f64::from(limit);
        Truth { best, worst, limit, is_clear: worst == 0.0, margin: 0.0, figures: vec![] }
    }
}
