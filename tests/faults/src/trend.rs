//! Decides whether a series of samples grows. Pure.

/// Successive samples resemble each other, which would feign confidence. So the line is fitted to
/// the means of this many batches.
pub const BATCHES: u16 = 10;
/// Student's t for 95 %, two-sided, with `BATCHES - 2` degrees of freedom.
const STUDENT: f64 = 2.306;

#[derive(Debug, PartialEq, Eq)]
pub enum TrendClass {
    Flat,
    /// The confidence interval includes the tolerance.
    Unclear,
    Grows,
}

/// A line by least squares.
pub struct Trend {
    pub mean: f64,
    /// The slope, for the whole run.
    pub growth: f64,
    /// Half the width of its confidence interval.
    pub margin: f64,
}

fn mean(values: impl Iterator<Item = f64>) -> f64 {
    let (sum, count) = values.fold((0.0, 0.0), |(sum, count), value| (sum + value, count + 1.0));
    sum / count
}

impl Trend {
    /// The number of samples is a multiple of [`BATCHES`].
    pub fn of(samples: &[f64]) -> Self {
        let (count, level) = (f64::from(BATCHES), mean(samples.iter().copied()));
        let batches = (0..BATCHES).zip(samples.chunks(samples.len() / usize::from(BATCHES)));
        let points: Vec<_> = batches
            .map(|(index, batch)| {
                (
                    (f64::from(index) + 0.5) / count - 0.5,
                    mean(batch.iter().copied()) - level,
                )
            })
            .collect();
        let spread = mean(points.iter().map(|(x, _)| x * x));
        let growth = mean(points.iter().map(|(x, y)| x * y)) / spread;
        let residual = mean(points.iter().map(|(x, y)| (y - growth * x).powi(2)));
        Self {
            mean: level,
            growth,
            margin: STUDENT * (residual / spread / (count - 2.0)).sqrt(),
        }
    }

    /// `tolerance` is the growth in a whole run that counts as none, as a part of the mean.
    pub fn classify(&self, tolerance: f64) -> TrendClass {
        // Small counts move in steps that are larger than the tolerance.
        let tolerance = (self.mean * tolerance).max(2.0);
        if self.growth - self.margin > tolerance {
            TrendClass::Grows
        } else if self.growth + self.margin > tolerance {
            TrendClass::Unclear
        } else {
            TrendClass::Flat
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leak_is_told_from_noise() {
        let trend = |leak: f64, noise: f64| {
            let sample = |n: u32| 1000.0 + leak * f64::from(n) + noise * f64::from(n / 4 % 2);
            Trend::of(&(0..40).map(sample).collect::<Vec<_>>())
        };
        let exact = trend(3.0, 0.0);
        assert!((exact.growth - 120.0).abs() < 1e-6 && exact.margin < 1e-6);
        assert!((trend(0.0, 10.0).margin - 13.976).abs() < 0.01);
        assert_eq!(trend(3.0, 10.0).classify(0.05), TrendClass::Grows);
        assert_eq!(trend(0.0, 10.0).classify(0.05), TrendClass::Flat);
        assert_eq!(trend(0.0, 200.0).classify(0.05), TrendClass::Unclear);
    }
}
