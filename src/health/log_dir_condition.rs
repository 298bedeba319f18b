//! Whether the disk of a log directory needs attention: it is nearly full, read-only, or has errors.

use std::io;
use std::path::Path;
use std::time::Duration;

use crate::base::reporting::{HealthCondition, rfc3339};
use crate::base::{ClockStep, Reason, SteadyTime};
use crate::health::snapshot::LogDirSnapshot;

/// The free bytes of a log directory in the last hours, oldest first.
#[derive(Debug, Default)]
pub struct FreeSpaceHistory(Vec<(SteadyTime, u64)>);

/// A new segment allocates 20 MiB for its two indexes before its first record (`segment.index.bytes`), and a new
/// metadata snapshot is written beside the old one. With less free space, Kafka stops at the next segment.
pub const MIN_FREE_BYTES: u64 = 32 * 1024 * 1024;

/// Each new segment of a partition has three or four files, so this is enough for 250 segments.
pub const MIN_FREE_INODES: u64 = 1000;

/// The thresholds are those of the alert `KubePersistentVolumeFillingUp` (kubernetes-mixin): less than 3 % free, or less
/// than 15 % if the disk is full within 4 days at the rate of the last 6 hours.
const MIN_FREE_PERCENT: u64 = 3;
const MIN_FREE_PERCENT_WHILE_FILLING: u64 = 15;
const FORECAST: Duration = Duration::from_secs(4 * 24 * 60 * 60);
const HISTORY: Duration = Duration::from_secs(6 * 60 * 60);

/// That alert also waits for an hour, because a replica that is moved fills a disk quickly, but not for long.
const MIN_HISTORY: Duration = Duration::from_secs(60 * 60);

/// Whether the file system of a device (`8:1`) is read-only, by the super options in `/proc/self/mountinfo`
/// (proc_pid_mountinfo(5)). The options of a single mount do not matter: the sidecar's own may be read-only. After
/// an error, newer kernels show `emergency_ro` for ext4 instead of `ro` (observed with Linux 6.18).
pub fn is_read_only(mountinfo: &str, device: &str) -> bool {
    mountinfo.lines().any(|line| {
        let Some((mount, file_system)) = line.split_once(" - ") else { return false };
        let mut options = file_system.split(' ').nth(2).unwrap_or_default().split(',');
        mount.split(' ').nth(2) == Some(device) && options.any(|option| ["ro", "emergency_ro"].contains(&option))
    })
}

impl FreeSpaceHistory {
    /// Adds an observation, and returns the condition of the log directory. Its deadline is when Kafka can no longer
    /// write there. A controller ends within seconds then.
    pub fn add(
        &mut self,
        path: &Path,
        found: &io::Result<LogDirSnapshot>,
        now: SteadyTime,
        step: ClockStep,
    ) -> Option<HealthCondition<SteadyTime>> {
        let path = path.display();
        let (reason, message, deadline) = match found {
            Err(error) => (Reason::LogDirUnreadable, format!("log directory {path} cannot be read: {error}"), now),
            Ok(found) if found.read_only => {
                let message = format!("log directory {path} is on a read-only file system, possibly after an error");
                (Reason::LogDirReadOnly, message, now)
            }
            Ok(LogDirSnapshot { free_inodes: Some(free), .. }) if *free < MIN_FREE_INODES => {
                let message =
                    format!("log directory {path} has {free} free inodes, expected at least {MIN_FREE_INODES}");
                (Reason::DiskInodesLow, message, if *free == 0 { now } else { now + FORECAST })
            }
            Ok(LogDirSnapshot { free_bytes, size_bytes, .. }) => {
                let full_at = self.full_at(*free_bytes, now);
                // Some file systems have no size.
                let percent = free_bytes.saturating_mul(100).checked_div(*size_bytes)?;
                if percent >= full_at.map_or(MIN_FREE_PERCENT, |_| MIN_FREE_PERCENT_WHILE_FILLING) {
                    return None;
                }
                let forecast = |at| {
                    format!("; at the rate of the last few hours, it will be full at {:.0}", rfc3339(step.to_wall(at)))
                };
                let (free, forecast) = (free_bytes >> 20, full_at.map(forecast).unwrap_or_default());
                let message = format!("log directory {path} has {free} MiB free ({percent} %){forecast}");
                // A disk that does not fill up does no harm within the forecast.
                (Reason::LogDirNearlyFull, message, full_at.unwrap_or(now + FORECAST))
            }
        };
        Some(HealthCondition::new(reason, &message, now, deadline))
    }

    /// When the disk is full at the rate of the last hours, if that is within the forecast.
    fn full_at(&mut self, free_bytes: u64, now: SteadyTime) -> Option<SteadyTime> {
        self.0.retain(|(at, _)| now.duration_since(*at).is_ok_and(|age| age <= HISTORY));
        self.0.push((now, free_bytes));
        let usable = free_bytes.saturating_sub(MIN_FREE_BYTES);
        if usable == 0 {
            return Some(now);
        }
        let (since, free_before) = self.0.first()?;
        let elapsed = now.duration_since(*since).ok().filter(|elapsed| *elapsed >= MIN_HISTORY)?;
        let filled = *free_before as f64 - free_bytes as f64;
        // Infinite or negative, which is an error, if the disk does not fill up.
        let left = Duration::try_from_secs_f64(elapsed.as_secs_f64() * usable as f64 / filled).ok()?;
        (left <= FORECAST).then(|| now + left)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::reporting::BoundedText;
    use crate::health::testing;
    use crate::health::testing::steady_at as at;

    const HOUR: u64 = 60 * 60;

    /// A log directory on a disk of 100 000 MiB.
    fn log_dir(free_mib: u64, read_only: bool) -> io::Result<LogDirSnapshot> {
        let (free_bytes, size_bytes) = (free_mib << 20, 100_000 << 20);
        Ok(LogDirSnapshot { path: BoundedText::new("/data"), free_bytes, size_bytes, free_inodes: None, read_only })
    }

    #[test]
    fn disk_without_inodes_is_full() {
        for (free_inodes, want) in [(1000, None), (999, Some(false)), (0, Some(true))] {
            let found = log_dir(50_000, false).map(|one| LogDirSnapshot { free_inodes: Some(free_inodes), ..one });
            let condition = FreeSpaceHistory::default().add(Path::new("/data"), &found, at(0), ClockStep::default());
            assert_eq!(condition.map(|one| one.affects_service(at(0))), want, "{free_inodes}");
        }
    }

    fn record(history: &mut FreeSpaceHistory, free_mib: u64, second: u64) -> Option<HealthCondition<SteadyTime>> {
        history.add(Path::new("/data"), &log_dir(free_mib, false), at(second), ClockStep::default())
    }

    #[test]
    fn thresholds_depend_on_whether_the_disk_fills_up() {
        // The free MiB, once an hour, and the hours from the last observation to the deadline.
        let check = |free_mib: &[u64], want: Option<u64>| {
            let mut history = FreeSpaceHistory::default();
            let seconds = (0..).step_by(3600);
            let observe = |(free, second): (&u64, u64)| (record(&mut history, *free, second), second);
            let (condition, second) = free_mib.iter().zip(seconds).map(observe).last().unwrap();
            let hours = condition.map(|one| one.deadline.duration_since(at(second)).unwrap().as_secs() / HOUR);
            assert_eq!(hours, want, "{free_mib:?}");
        };
        check(&[50_000, 40_000], None);
        check(&[3_000], None);
        check(&[2_999], Some(96));
        check(&[14_032], None);
        check(&[14_032, 14_032], None);
        check(&[13_032, 14_032], None);
        check(&[15_032, 14_032], Some(14));
        check(&[14_132, 14_032], None);
        check(&[16_000, 15_000], None);
        check(&[2_132, 2_032], Some(20));
        check(&[32], Some(0));
        // Only the last six hours count.
        check(&[90_000, 14_032, 14_032, 14_032, 14_032, 14_032, 14_032, 14_032], None);
    }

    #[test]
    fn short_history_gives_no_forecast() {
        let mut history = FreeSpaceHistory::default();
        assert_eq!(record(&mut history, 15_032, 0), None);
        assert_eq!(record(&mut history, 14_032, HOUR - 1), None);
        let condition = record(&mut history, 14_032, HOUR).unwrap();
        let want = "log directory /data has 14032 MiB free (14 %); at the rate of the last few hours, it will be full \
                    at 2027-01-15T23:00:00Z";
        assert_eq!((condition.reason.as_str(), condition.message.as_str()), ("LogDirNearlyFull", want));
    }

    #[test]
    fn forecast_is_named_by_the_wall_clock() {
        let step = ClockStep::between(testing::at(0), testing::at(HOUR));
        let condition = FreeSpaceHistory::default().add(Path::new("/data"), &log_dir(32, false), at(0), step).unwrap();
        assert!(condition.message.as_str().ends_with("full at 2027-01-15T09:00:00Z"), "{}", condition.message);
    }

    #[test]
    fn failed_disk_does_harm_at_once() {
        for (found, want) in
            [(log_dir(50_000, true), "LogDirReadOnly"), (Err(io::Error::from_raw_os_error(5)), "LogDirUnreadable")]
        {
            let condition =
                FreeSpaceHistory::default().add(Path::new("/data"), &found, at(0), ClockStep::default()).unwrap();
            assert_eq!((condition.reason.as_str(), condition.deadline), (want, at(0)));
        }
    }

    #[test]
    fn read_only_is_a_super_option() {
        let mountinfo = "36 35 98:0 / /data ro,noatime master:1 - ext4 /dev/root rw,errors=remount-ro\n\
                         37 35 98:1 / /other rw - xfs /dev/b ro,attr2\nbroken\n\
                         38 35 98:3 / /failed rw - ext4 /dev/c rw,errors=remount-ro,emergency_ro\n";
        for (device, want) in [("98:0", false), ("98:1", true), ("98:2", false), ("98:3", true), ("", false)] {
            assert_eq!(is_read_only(mountinfo, device), want, "{device}");
        }
    }
}
