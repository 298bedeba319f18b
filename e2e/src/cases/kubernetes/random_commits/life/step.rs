//! The steps in the life of a release.

use fastrand::Rng;
use serde_json::Value;

use crate::cases::kubernetes::random_commits::commit::Commit;
use crate::cases::kubernetes::random_commits::generator::CommitGenerator;
use crate::kubernetes::manifests::object_key;

#[derive(Debug, Clone)]
pub(super) enum LifeStep {
    Commit(Commit),
    Uninstall,
    Install,
    /// Of a cluster that keeps its records for ever. The new values have no properties.
    ReinstallWithoutValues,
    /// All pods are killed, and the disk of the broker with this number is emptied.
    EmptyOneDisk(usize),
    /// All stages, and then a restart. The earlier copies keep the retired CA.
    RotateCa,
    /// Of the objects in the namespace, with the disks of the claims, and of the cluster's CAs.
    Delete(Subset),
    /// The CAs outlast a namespace, but not their Kubernetes.
    DeleteNamespace {
        with_cas: bool,
    },
    /// Creates the missing ones of these objects, as an earlier copy has them. `age` counts from the last copy.
    RestoreSome {
        age: usize,
        subset: Subset,
    },
    /// Replaces the CAs by those of the copy before the last one.
    RestoreEarlierCas,
    /// Deletes the namespace, and restores the last copy. The pods try to start after each part.
    RestoreAll {
        loses_cas: bool,
        parts: Vec<RestoredPart>,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RestoredPart {
    Git,
    /// All objects of the namespace, with the pods.
    Velero,
    Disks,
    Cas,
    State,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Subset {
    Random {
        seed: u64,
        percent: u8,
    },
    /// The objects whose kind and name, such as `Service/events`, begin with one of these texts.
    Named(&'static [&'static str]),
}

/// Most other keys need mounts or a Kafka that the stand-ins lack.
const COMMITTED_KEYS: [&str; 3] = ["stopped", "storage", "memory"];

impl LifeStep {
    pub(super) fn draw(generator: &mut CommitGenerator, values: &Value, is_installed: bool) -> Self {
        let random = &mut generator.random;
        if !is_installed && random.bool() {
            return Self::Install;
        }
        let subset = Subset::Random { seed: random.u64(..), percent: random.u8(10..100) };
        match random.u8(..17) {
            0 => Self::Uninstall,
            1..5 => Self::Delete(subset),
            5 => Self::DeleteNamespace { with_cas: random.bool() },
            6..9 => Self::RestoreSome { age: random.usize(..3), subset },
            9..11 => Self::draw_restore(random),
            11..13 if is_installed => Self::RotateCa,
            13 => Self::RestoreEarlierCas,
            14 => Self::ReinstallWithoutValues,
            15 => Self::EmptyOneDisk(random.usize(..3)),
            _ => {
                let change = generator.change_among(values, |key| COMMITTED_KEYS.contains(&key.path.as_str()));
                Self::Commit(Commit { changes: vec![change], ..Commit::default() })
            }
        }
    }

    fn draw_restore(random: &mut Rng) -> Self {
        let objects = if random.bool() { RestoredPart::Git } else { RestoredPart::Velero };
        let mut parts = vec![objects, RestoredPart::Disks, RestoredPart::Cas];
        // The state may be missing, and a part may be repeated.
        let optional =
            [RestoredPart::State, RestoredPart::State, RestoredPart::Git, RestoredPart::Disks, RestoredPart::Cas];
        parts.extend(random.choice(optional));
        random.shuffle(&mut parts);
        Self::RestoreAll { loses_cas: random.bool(), parts }
    }
}

impl Subset {
    pub(super) fn of(self, mut objects: Vec<Value>) -> Vec<Value> {
        match self {
            Self::Random { seed, percent } => {
                let mut random = Rng::with_seed(seed);
                objects.retain(|_| random.u8(..100) < percent);
            }
            Self::Named(names) => {
                objects.retain(|object| names.iter().any(|name| object_key(object).starts_with(name)))
            }
        }
        objects
    }
}
