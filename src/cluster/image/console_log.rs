//! The configuration with which Kafka writes its whole log to the console.
//!
//! Kafka's own configuration writes hourly files and deletes none. The lines of the controller and of the authorizer go
//! only to those files, so `kubectl logs` does not show them.

use std::collections::BTreeMap;

/// The variables with which the images of Apache and Confluent set levels: `LEVEL`, and `LOGGER=LEVEL,LOGGER=LEVEL`.
pub(crate) const LEVEL_VARIABLES: [&str; 2] = [ROOT_LEVEL_VARIABLE, "KAFKA_LOG4J_LOGGERS"];
const ROOT_LEVEL_VARIABLE: &str = "KAFKA_LOG4J_ROOT_LOGLEVEL";

/// Those that log4j 1 and 2 both have.
const LEVELS: [&str; 8] = ["OFF", "FATAL", "ERROR", "WARN", "INFO", "DEBUG", "TRACE", "ALL"];

/// The name of the root logger, as in `kafka-configs.sh --entity-type broker-loggers`.
const ROOT: &str = "root";

/// The logger with an appender of its own, which shortens its messages.
const FETCHER: &str = "kafka.server.ReplicaFetcherThread";

const LOG4J_1: &str = "log4j.properties";
const LOG4J_2: &str = "log4j2.properties";

/// The files in the run folder, by name. Both are written, because the image may have another release than the settings.
/// The levels are appended, because the last line with a key counts.
pub fn console_log_files(levels: &[(String, String)]) -> [(&'static str, String); 2] {
    let mut first = include_str!("log4j.properties").to_owned();
    let mut second = include_str!("log4j2.properties").to_owned();
    for (logger, level) in levels {
        if logger == ROOT {
            first += &format!("log4j.rootLogger={level}, stdout\n");
            second += &format!("rootLogger.level={level}\n");
        } else {
            let id = logger.replace('.', "_");
            let appender = if logger == FETCHER { ", fetcher" } else { "" };
            first += &format!("log4j.logger.{logger}={level}{appender}\n");
            second += &format!("logger.{id}.name={logger}\nlogger.{id}.level={level}\n");
        }
    }
    [(LOG4J_1, first), (LOG4J_2, second)]
}

/// The loggers and their levels. An invalid variable is left out: the log must not keep a node from starting.
pub fn log_levels(environment: &BTreeMap<String, String>) -> Vec<(String, String)> {
    LEVEL_VARIABLES.into_iter().filter_map(|name| parse_levels(name, environment.get(name)?)).flatten().collect()
}

/// `None` if the value of one of the [`LEVEL_VARIABLES`] is invalid.
pub(super) fn parse_levels(variable: &str, value: &str) -> Option<Vec<(String, String)>> {
    let parse = |entry: &str| {
        let (logger, level) = if variable == ROOT_LEVEL_VARIABLE { (ROOT, entry) } else { entry.split_once('=')? };
        let logger = logger.trim();
        let level = level.trim().to_uppercase();
        let is_name = !logger.is_empty() && logger.chars().all(|c| c.is_ascii_alphanumeric() || "._$-".contains(c));
        (is_name && LEVELS.contains(&level.as_str())).then(|| (logger.to_owned(), level))
    };
    value.split(',').filter(|entry| !entry.trim().is_empty()).map(parse).collect()
}

/// The options of the JVM that select these files. log4j 2 reads the first option only if the second is missing.
pub fn console_log_options(run_folder: &str) -> String {
    format!("-Dlog4j.configuration=file:{run_folder}/{LOG4J_1} -Dlog4j2.configurationFile={run_folder}/{LOG4J_2}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fetcher_keeps_its_appender_with_another_level() {
        let [(_, first), _] = console_log_files(&[(FETCHER.to_owned(), "DEBUG".to_owned())]);
        assert!(first.ends_with("log4j.logger.kafka.server.ReplicaFetcherThread=DEBUG, fetcher\n"), "{first}");
    }

    #[test]
    fn variables_give_levels_unless_they_are_invalid() {
        let check = |root: &str, loggers: &str, want: &str| {
            let environment = LEVEL_VARIABLES.map(str::to_owned).into_iter().zip([root, loggers].map(str::to_owned));
            let found = log_levels(&environment.collect());
            assert_eq!(Vec::from_iter(found.iter().map(|(name, level)| format!("{name}={level}"))).join(" "), want);
        };
        check("", "", "");
        check(" warn ", "", "root=WARN");
        check("WARN", "kafka = info, a.B$=TRACE,", "root=WARN kafka=INFO a.B$=TRACE");
        check("LOUD", "kafka=OFF", "kafka=OFF");
        check("WARN", "kafka=INFO,kafka.log", "root=WARN");
        check("", "=INFO", "");
        check("INFO\nappender.a=b", "a\nb=INFO", "");
        check("${env:A}", "${env:A}=INFO", "");
    }
}
