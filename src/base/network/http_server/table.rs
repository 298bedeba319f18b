//! The table of a port's connections. It decides which connections are closed, and which requests are refused.
//!
//! Any pod that can reach the port can open connections and send incomplete requests. So a connection may be closed
//! in favour of another one until a complete request has arrived. The source address with the most such connections
//! (or bytes) loses its oldest one first.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

/// The connections of a port. Dropping a `T` closes its connection.
#[derive(Debug)]
pub(crate) struct ConnectionTable<T> {
    pub limits: ConnectionLimits,
    last_number: u64,
    open: BTreeMap<u64, OpenConnection<T>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConnectionLimits {
    pub connections: usize,
    /// The size of one request body.
    pub body_bytes: usize,
    /// The total size of the request and response bodies in memory.
    pub all_body_bytes: usize,
    /// How long a connection waits for the complete header of its next request.
    pub idle_timeout: Duration,
}

#[derive(Debug)]
struct OpenConnection<T> {
    source: IpAddr,
    /// A sequence number, assigned when the connection was opened and after each response.
    idle_since: u64,
    body_bytes: usize,
    has_request: bool,
    _end: T,
}

impl<T> ConnectionTable<T> {
    pub(crate) fn new(limits: ConnectionLimits) -> Self {
        Self { limits, last_number: 0, open: BTreeMap::new() }
    }

    pub(crate) fn is_full(&self) -> bool {
        self.open.len() >= self.limits.connections
    }

    /// Returns the number of the new connection. If the table is full, another one is closed.
    pub(crate) fn open(&mut self, source: IpAddr, end: T) -> u64 {
        if self.is_full() {
            self.close_one(|_| 1);
        }
        self.last_number += 1;
        let number = self.last_number;
        let connection = OpenConnection { source, idle_since: number, body_bytes: 0, has_request: false, _end: end };
        self.open.insert(number, connection);
        number
    }

    pub(crate) fn close(&mut self, number: u64) {
        self.open.remove(&number);
    }

    /// Counts `more` bytes of a body. If the limit is exceeded, connections are closed, possibly this one.
    pub(crate) fn add_bytes(&mut self, number: u64, more: usize) {
        if let Some(connection) = self.open.get_mut(&number) {
            connection.body_bytes += more;
        }
        while self.open.values().map(|one| one.body_bytes).sum::<usize>() > self.limits.all_body_bytes
            && self.close_one(|one| one.body_bytes).is_some()
        {}
    }

    pub(crate) fn subtract_bytes(&mut self, number: u64, bytes: usize) {
        if let Some(connection) = self.open.get_mut(&number) {
            connection.body_bytes = connection.body_bytes.saturating_sub(bytes);
        }
    }

    pub(crate) fn has_request(&self, number: u64) -> bool {
        self.open.get(&number).is_some_and(|one| one.has_request)
    }

    pub(crate) fn has_responded(&self, number: u64) -> bool {
        self.open.get(&number).is_some_and(|one| one.idle_since > number)
    }

    /// Marks a request as in progress, so that its connection is not closed. `false`: there are too many of them.
    ///
    /// Part of the capacity is reserved for probes. A source address gets no more than is left free: alone one half of
    /// the rest, and two that want all of it one third each. So there is room for further ones.
    pub(crate) fn begin_request(&mut self, number: u64, is_probe: bool) -> bool {
        let most = self.limits.connections;
        let answered = || self.open.values().filter(|one| one.has_request);
        let source = self.open.get(&number).map(|one| one.source);
        let of_source = answered().filter(|one| Some(one.source) == source).count();
        // One eighth for probes: a kubelet uses one connection for each.
        let free = (most - most.div_ceil(8)).saturating_sub(answered().count());
        if of_source >= free && !is_probe {
            return false;
        }
        if let Some(connection) = self.open.get_mut(&number) {
            connection.has_request = true;
        }
        true
    }

    pub(crate) fn end_request(&mut self, number: u64) {
        self.last_number += 1;
        if let Some(connection) = self.open.get_mut(&number) {
            connection.has_request = false;
            connection.body_bytes = 0;
            connection.idle_since = self.last_number;
        }
    }

    /// Closes the oldest connection of the source with the highest total `cost`. Connections with a request in
    /// progress are ignored.
    fn close_one(&mut self, cost: impl Fn(&OpenConnection<T>) -> usize) -> Option<()> {
        let mut sums: BTreeMap<IpAddr, usize> = BTreeMap::new();
        let idle = || self.open.iter().filter(|(_, one)| !one.has_request && cost(one) > 0);
        for (_, connection) in idle() {
            *sums.entry(connection.source).or_default() += cost(connection);
        }
        let most = sums.values().max()?;
        let largest = idle().filter(|(_, one)| sums.get(&one.source) == Some(most));
        let oldest = *largest.min_by_key(|(_, one)| one.idle_since)?.0;
        self.open.remove(&oldest).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::rc::Rc;

    use super::*;

    /// A table with a limit of 10 bytes per request and 20 in total, and all connections that were opened.
    struct TestTable {
        table: ConnectionTable<Rc<()>>,
        open: Vec<(u64, Rc<()>)>,
    }

    impl TestTable {
        fn new(connections: usize) -> Self {
            let bounds =
                ConnectionLimits { connections, body_bytes: 10, all_body_bytes: 20, idle_timeout: Duration::MAX };
            Self { table: ConnectionTable::new(bounds), open: Vec::new() }
        }

        fn open(&mut self, host: u8) -> u64 {
            let kept = Rc::new(());
            let number = self.table.open(IpAddr::V4(Ipv4Addr::new(10, 0, 0, host)), Rc::clone(&kept));
            self.open.push((number, kept));
            number
        }

        /// The numbers of the connections that the table has closed.
        fn closed(&self) -> Vec<u64> {
            let closed = self.open.iter().filter(|(_, kept)| Rc::strong_count(kept) == 1);
            closed.map(|(number, _)| *number).collect()
        }
    }

    #[test]
    fn the_largest_source_loses_its_oldest_connection() {
        let mut table = TestTable::new(4);
        let first = table.open(1);
        let [second, _, _] = [2, 2, 2].map(|host| table.open(host));
        let latest = table.open(3);
        assert_eq!(table.closed(), [second]);
        table.table.close(latest);
        // If each source has one connection, the oldest is closed.
        let mut table = TestTable::new(2);
        let [one, two] = [1, 2].map(|host| table.open(host));
        assert!(table.table.begin_request(one, false));
        table.table.end_request(one);
        table.open(3);
        assert_eq!(table.closed(), [two]);
        assert_eq!(first, 1);
    }

    #[test]
    fn connection_with_a_running_request_stays() {
        let mut table = TestTable::new(4);
        let answered = [1, 2, 3].map(|host| table.open(host));
        for number in answered {
            assert!(table.table.begin_request(number, false));
        }
        let idle = table.open(4);
        assert!(!table.table.begin_request(idle, false));
        assert!(table.table.begin_request(idle, true));
        table.table.end_request(idle);
        table.open(5);
        assert_eq!(table.closed(), [idle]);
    }

    #[test]
    fn one_source_gets_half_of_the_capacity() {
        let mut table = TestTable::new(8);
        for _ in 0..4 {
            let number = table.open(1);
            assert!(table.table.begin_request(number, false));
        }
        let (fifth, other) = (table.open(1), table.open(2));
        assert!(!table.table.begin_request(fifth, false));
        assert!(table.table.begin_request(other, false));
    }

    #[test]
    fn several_busy_sources_leave_room_for_another_one() {
        let mut table = TestTable::new(32);
        for host in [1, 2, 3, 4, 5, 6].repeat(8) {
            let number = table.open(host);
            table.table.begin_request(number, false);
        }
        let other = table.open(7);
        assert!(table.table.begin_request(other, false));
    }

    #[test]
    fn connections_with_incomplete_requests_are_closed() {
        let mut table = TestTable::new(4);
        let [one, two, other] = [1, 1, 2].map(|host| table.open(host));
        for number in [one, two] {
            table.table.add_bytes(number, 9);
        }
        table.table.add_bytes(other, 5);
        assert_eq!(table.closed(), [one]);
        for number in [two, other] {
            assert!(table.table.begin_request(number, false));
        }
        let late = table.open(3);
        table.table.add_bytes(late, 6);
        // The limit of 20 bytes is reached, but not exceeded.
        assert_eq!(table.closed(), [one]);
        table.table.add_bytes(late, 4);
        assert_eq!(table.closed(), [one, late]);
        // A response that the client does not read counts until its connection is closed.
        table.table.end_request(other);
        table.table.add_bytes(other, 9);
        let next = table.open(4);
        table.table.add_bytes(next, 5);
        assert_eq!(table.closed(), [one, other, late]);
    }
}
