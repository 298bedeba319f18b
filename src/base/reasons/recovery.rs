//! # Recovery of a quorum
//!
//! These are from [`kubectl kraftlet recover-quorum`](../how-to/lost-quorum.md), from `doctor`, and from `init` after a
//! recovery.

macro_rules! recovery { ($($earlier:tt)*) => { collect_reasons! { $($earlier)*
    /// Too few pods of controllers respond to form a new quorum: one for a dynamic quorum, a majority for a static one.
    ///
    /// Start the pods with new, empty volumes.
    RecoveryControllersMissing,

    /// The metadata log of this node was from before a recovery. `init` has renamed its folder, and the node fetches
    /// the recovered log.
    ///
    /// Nothing. Delete the folder when you no longer need it.
    RecoveryCopyMovedAside,

    /// A node does not respond, or its metadata log cannot be read. It may be the longest.
    ///
    /// Start the node, or [give it up](../how-to/lost-quorum.md#if-a-node-does-not-come-back).
    RecoveryCopyUnreadable,

    /// A node cannot read or write the seed, or cannot move its old metadata log aside. The message has the cause.
    ///
    /// Repair or replace the disk, and run the command again.
    RecoveryDiskFailed,

    /// The quorum has a leader, so it is not recovered.
    ///
    /// Run `kubectl kraftlet doctor`. For a lost disk, see [Replace a lost machine or
    /// disk](../how-to/replace-a-disk.md).
    RecoveryLeaderExists,

    /// A majority of the voters still has its metadata log, so the controllers are only down.
    ///
    /// [Start them](../troubleshooting.md).
    RecoveryMajorityIntact,

    /// Most controllers have lost their metadata log, or a dynamic quorum was restored in another namespace.
    ///
    /// [Recover the quorum](../how-to/lost-quorum.md).
    RecoveryNeeded,

    /// The record of a recovery in `kraftlet-state`, beside the settings or on the disk cannot be read or has a newer
    /// format. The node cannot know whether its metadata log is outdated.
    ///
    /// Restore the key in the ConfigMap, or use the release of kraftlet that has written it.
    RecoveryRecordInvalid,

    /// The disk has taken part in a recovery whose record is not stored, or a change would lose that record.
    ///
    /// [Restore the record](../how-to/lost-quorum.md#4-keep-the-record). If nodes print different texts, take the one
    /// with the highest epoch.
    RecoveryRecordMissing,

    /// The longest metadata log has a wrong checksum or a gap.
    ///
    /// Name its pod with `--without`, to use the next longest.
    RecoverySeedDamaged,

    /// No node has an intact metadata log.
    ///
    /// Start the nodes that still have a disk.
    RecoverySeedMissing,

    /// The longest metadata log is older than the partitions of a broker.
    ///
    /// See [If only a backup is left](repairs.md#if-only-a-backup-of-the-metadata-is-left).
    RecoverySeedOutdated,

    /// A step of the recovery did not end within `--timeout`. The message has what it waited for.
    ///
    /// Remove the cause, and run the command again.
    RecoveryTimedOut,

    /// A recovery has begun and is not complete. Nodes wait for it in `init`.
    ///
    /// Run `kubectl kraftlet recover-quorum --confirm`, unless the message says that another recovery is running.
    RecoveryUnfinished,

    /// The Kafka release is older than 3.9, `quorum.type` does not match the metadata log, the node is attached,
    /// no higher epoch is left, or a copy in another namespace could reach its original.
    ///
    /// Correct `quorum.type`. [Isolate a
    /// copy](backups.md#rehearse-in-another-namespace). In the other cases, restore a snapshot of a lost disk.
    RecoveryUnsupported,
}}}
