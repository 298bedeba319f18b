//! `kubectl kraftlet enlarge`: gives a larger size to the claims of a cluster, and then to their templates.
//!
//! This file does I/O.

use std::collections::BTreeSet;
use std::io::{IsTerminal, stdin, stdout};

use clap::Args;
use serde_json::{Value, json};

use crate::base::{Reason, Severity};
use crate::cluster::ProcessRoles;
use crate::kubernetes::{
    ApiError, ApiResource, ApiResult, ResourcePath, claim_capacity, list, object_name, requested_storage,
};
use crate::manifest;
use crate::operations::life::disk_sizes::{ClaimGrowth, DiskSize};
use crate::operations::life::named_cluster::{NamedCluster, NamedClusterArgs};
use crate::operations::life::recreation::Recreation;
use crate::program::{CommandError, CommandOutput, Exit};
use crate::session::{ClusterArgs, ObjectName, StepError};
use crate::workloads::StatefulSet;

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kubectl kraftlet enlarge events --namespace prod --size 200Gi
  kubectl kraftlet enlarge events --namespace prod --size 2Ti --pool events-broker

The StorageClass needs allowVolumeExpansion, and disks cannot shrink again. The command does not restart any pod. It \
recreates each StatefulSet with the new size, and waits until the PVCs report that size. Afterwards, set the same \
size in your values or manifests. If the command is interrupted, run it again.

Required permissions: list pods; get configmaps; list and patch persistentvolumeclaims; get, list, create, patch and \
delete statefulsets; get, create and delete secrets.
Exit codes: 0 done; 1 may succeed if tried again; 2 manual action is required; 64 wrong usage.")]
pub(crate) struct KubectlEnlargeArgs {
    #[command(flatten)]
    cluster: NamedClusterArgs,
    /// The new size of each disk
    #[arg(long)]
    size: DiskSize,
    /// Expand only this pool, given by its StatefulSet or its name in the chart; may be repeated. In a terminal, it is
    /// required for a cluster with dedicated controllers
    #[arg(long, value_parser = ObjectName::parse_stateful_set)]
    pool: Vec<String>,
    /// The name of the volumeClaimTemplate; needed if a pool has several
    #[arg(long, value_name = "NAME")]
    claim: Option<String>,
}

struct Enlargement<'a> {
    cluster: &'a NamedCluster,
    size: &'a DiskSize,
    pools: Vec<PoolDisks>,
}

/// One claim template of a StatefulSet.
struct PoolDisks {
    set: StatefulSet,
    path: ResourcePath,
    template: Value,
    has_only_controllers: bool,
}

/// A tool that repairs drift can be faster, and create the StatefulSet with its former size.
const MAX_RECREATIONS: usize = 3;

pub(crate) fn enlarge(global: &ClusterArgs, args: &KubectlEnlargeArgs) -> Result<CommandOutput, CommandError> {
    let mut notes = Vec::new();
    let result = args.cluster.run(global, "enlarge", async |cluster| {
        if let Some(interrupted) = Recreation::find(cluster).await.map_err(|error| cluster.failure(&error))? {
            interrupted.complete().await?;
        }
        let enlargement = Enlargement { cluster, size: &args.size, pools: select_pools(cluster, args).await? };
        enlargement.check_sizes(args.pool.is_empty()).await?;
        cluster.progress.retry_until("changing the PVCs", async || enlargement.request_sizes().await).await?;
        notes.push("run the same command again: until then, a StatefulSet may be missing".to_owned());
        for pool in &enlargement.pools {
            enlargement.replace_template(pool).await?;
        }
        let commit = format!("Set the size to {} in your values or manifests too.", args.size);
        notes = vec!["run the same command again to continue".to_owned(), commit.clone()];
        let lines = cluster.progress.retry_until("waiting", async || enlargement.verify().await).await;
        if lines.as_ref().is_err_and(|error| error.reason() == Reason::DisksNotEnlarged) {
            // The claims cannot get this size.
            notes.clear();
        }
        lines?.iter().chain([&commit]).for_each(|line| cluster.progress.print(line));
        Ok(())
    });
    result.map_err(|error| error.with_notes(notes))
}

async fn select_pools(cluster: &NamedCluster, args: &KubectlEnlargeArgs) -> Result<Vec<PoolDisks>, CommandError> {
    let sets = cluster.stateful_sets().await?;
    let names = Vec::from_iter(sets.iter().map(|set| set.metadata.name.clone()));
    let mut wanted = Vec::new();
    for pool in &args.pool {
        let found = [pool.clone(), format!("{}-{pool}", cluster.name)].into_iter().find(|name| names.contains(name));
        wanted.push(
            found.ok_or_else(|| misuse(&format!("there is no pool {pool}, expected one of {}", names.join(", "))))?,
        );
    }
    let mut pools = Vec::new();
    for set in sets.into_iter().filter(|set| wanted.is_empty() || wanted.contains(&set.metadata.name)) {
        let path = ApiResource::STATEFUL_SETS.named(cluster.api.namespace(), &set.metadata.name)?;
        let manifest = cluster.api.get(&path).await.map_err(|error| cluster.failure(&error))?;
        // A replacement needs the settings, so their absence has to be found before it begins.
        let settings = ApiResource::CONFIG_MAPS.named(cluster.api.namespace(), set.config_map().unwrap_or_default())?;
        let settings: Value = cluster.api.get(&settings).await.map_err(|error| cluster.failure(&error))?;

        let roles = manifest::parse_settings(&settings)
            .ok()
            .and_then(|settings| Some(settings.pool(&set.metadata.name)?.roles));
        let has_only_controllers = roles == Some(ProcessRoles::Controller);
        pools.push(PoolDisks {
            set,
            path,
            template: select_template(&manifest, args.claim.as_deref())?.clone(),
            has_only_controllers,
        });
    }
    Ok(pools)
}

fn select_template<'a>(set: &'a Value, wanted: Option<&str>) -> Result<&'a Value, CommandError> {
    let name = object_name(set);
    let templates = list(set.get("spec"), "volumeClaimTemplates");
    match templates {
        [] => Err(misuse(&format!("StatefulSet {name} has no volumeClaimTemplates"))),
        [only] if wanted.is_none() => Ok(only),
        _ => templates.iter().find(|template| Some(object_name(template)) == wanted).ok_or_else(|| {
            let names = Vec::from_iter(templates.iter().map(object_name)).join(", ");
            misuse(&format!("StatefulSet {name} has the volumeClaimTemplates {names}: select one with --claim"))
        }),
    }
}

impl Enlargement<'_> {
    /// A size below that of the template corrects a request that the storage could not fulfil.
    async fn check_sizes(&self, has_all_pools: bool) -> Result<(), CommandError> {
        let size = self.size;
        let mut former = BTreeSet::new();
        for pool in &self.pools {
            let before = requested_storage(&pool.template);
            let claims = self.claims_of(pool).await.map_err(|error| self.cluster.failure(&error))?;
            if size.is_below(before)
                && let Some((_, claim)) = claims.iter().find(|(_, claim)| size.is_below(claim_capacity(claim)))
            {
                let name = object_name(claim);
                return Err(misuse(&format!("PVC {name} has {}, and cannot shrink to {size}", claim_capacity(claim))));
            }
            if !size.equals(before) {
                former.insert(before);
            }
        }
        if has_all_pools && former.len() > 1 {
            let sizes = self
                .pools
                .iter()
                .map(|pool| format!("{} {}", pool.set.metadata.name, requested_storage(&pool.template)));
            let sizes = Vec::from_iter(sizes).join(", ");
            return Err(misuse(&format!(
                "the pools have different sizes ({sizes}): select each pool to expand with --pool"
            )));
        }
        if has_all_pools { self.check_controllers() } else { Ok(()) }
    }

    /// Controllers need far less space than brokers. A script may set one size for all pools afterwards, so only a person
    /// is stopped.
    fn check_controllers(&self) -> Result<(), CommandError> {
        let mut growing = self.pools.iter().filter(|pool| !self.size.equals(requested_storage(&pool.template)));
        let Some(pool) = growing.find(|pool| pool.has_only_controllers) else { return Ok(()) };

        let name = &pool.set.metadata.name;
        let effect =
            format!("without --pool, the controllers of {name} get {} too, and disks cannot shrink", self.size);
        if stdin().is_terminal() && stdout().is_terminal() {
            let names = Vec::from_iter(self.pools.iter().map(|pool| pool.set.metadata.name.as_str())).join(", ");
            return Err(misuse(&format!("{effect}; select each pool to expand with --pool: {names}")));
        }
        self.cluster.progress.print(&Severity::Warning.label(effect));
        Ok(())
    }

    async fn request_sizes(&self) -> Result<(), StepError> {
        let api = &self.cluster.api;
        let patch = json!({"spec": {"resources": {"requests": {"storage": self.size.to_string()}}}});
        for (_, claim) in self.claims().await? {
            let name = object_name(&claim);
            let growth = self.size.growth_of(&claim);
            if let ClaimGrowth::Infeasible(error) = &growth {
                // The driver usually responds after the template has got this size.
                let advice = "run the command again with a smaller size, or with the previous size, because new PVCs \
                    may request the failed size too; if the volumes cannot be expanded, add a pool with larger \
                    disks, and remove this one (docs/scaling.md)";
                return Err(self.refusal(name, error.as_str(), advice));
            }
            if let ClaimGrowth::FileSystemInfeasible(error) = &growth {
                let advice = "the volume has grown, but its file system cannot be expanded; repair it with your \
                    storage system's tools, or add a pool with larger disks, and remove this one (docs/scaling.md)";
                return Err(self.refusal(name, error.as_str(), advice));
            }
            if growth != ClaimGrowth::NotRequested {
                continue;
            }
            match api.patch(&ApiResource::CLAIMS.named(api.namespace(), name)?, &patch).await {
                Err(ApiError::Rejected { code: 403 | 422, message }) => {
                    let advice = "if its StorageClass cannot have allowVolumeExpansion, add a pool with larger disks, and \
                                  then remove this one (docs/scaling.md)";
                    return Err(self.refusal(name, &message, advice));
                }
                patched => patched?,
            }
            self.cluster.progress.print(&format!("PVC {name} requests {}", self.size));
        }
        Ok(())
    }

    fn refusal(&self, claim: &str, cause: &str, advice: &str) -> StepError {
        let message = format!("PVC {claim} cannot be expanded to {}: {cause}", self.size);
        let error = CommandError::new(Exit::ActionRequired, Reason::DisksNotEnlarged, message);
        StepError::Failed(error.with_advice(advice))
    }

    async fn replace_template(&self, pool: &PoolDisks) -> Result<(), CommandError> {
        let Self { cluster, size, .. } = self;
        let name = &pool.set.metadata.name;
        for _ in 0..MAX_RECREATIONS {
            let mut manifest = cluster.api.get(&pool.path).await.map_err(|error| cluster.failure(&error))?;
            if !size.write_to(&mut manifest, object_name(&pool.template)) {
                cluster.progress.print(&format!("StatefulSet {name} requests {size} for new pods"));
                return Ok(());
            }
            let recreation = Recreation::new(cluster, manifest)?;
            recreation.begin().await.map_err(|error| cluster.failure(&error))?;
            recreation.complete().await?;
        }
        let message = format!(
            "another program keeps overwriting StatefulSet {name}; set the size to {size} in that program first"
        );
        Err(CommandError::new(Exit::ActionRequired, Reason::DisksNotEnlarged, message))
    }

    /// Returns a line for each claim. Only a claim with a pod can complete its growth, so only those are awaited.
    async fn verify(&self) -> Result<Vec<String>, StepError> {
        // A claim may have been created or bound meanwhile.
        self.request_sizes().await?;
        let pods = self.cluster.pods().await?;
        let mut lines = Vec::new();
        for (pod, claim) in self.claims().await? {
            let name = object_name(&claim);
            let state = format!("PVC {name} has {}", claim_capacity(&claim));
            lines.push(match self.size.growth_of(&claim) {
                ClaimGrowth::Complete => state,
                ClaimGrowth::Unbound => {
                    format!("PVC {name} has no volume, and is unchanged; run this command again when it is bound")
                }
                ClaimGrowth::AwaitsFileSystem if pods.iter().all(|found| found.name() != pod) => {
                    format!("{state}; its file system grows when {pod} starts")
                }
                ClaimGrowth::AwaitsFileSystem => {
                    let NamedCluster { name: cluster, flags, .. } = self.cluster;
                    let restart = format!("kubectl kraftlet restart{flags} --cluster {cluster} {pod}");
                    return Err(
                        format!("{state}; if its file system does not grow within minutes, run `{restart}`").into()
                    );
                }
                ClaimGrowth::AwaitsVolume(Some(error))
                | ClaimGrowth::Infeasible(error)
                | ClaimGrowth::FileSystemInfeasible(error) => {
                    return Err(format!("{state}: {error}").into());
                }
                ClaimGrowth::AwaitsVolume(None) | ClaimGrowth::NotRequested => {
                    return Err(format!("{state}, and its driver has not expanded the volume yet").into());
                }
            });
        }
        Ok(lines)
    }

    async fn claims(&self) -> ApiResult<Vec<(String, Value)>> {
        let mut claims = Vec::new();
        for pool in &self.pools {
            claims.extend(self.claims_of(pool).await?);
        }
        Ok(claims)
    }

    /// Each with the name of its pod. Those of removed pods count too, because a scale-up uses them again.
    async fn claims_of(&self, pool: &PoolDisks) -> ApiResult<Vec<(String, Value)>> {
        let with_pod = |claim: Value| {
            let pod = pool.set.pod_of_claim(object_name(&claim))?;
            (object_name(&claim) == format!("{}-{pod}", object_name(&pool.template))).then_some((pod, claim))
        };
        Ok(self.cluster.list(ApiResource::CLAIMS).await?.into_iter().filter_map(with_pod).collect())
    }
}

fn misuse(message: &str) -> CommandError {
    CommandError::new(Exit::Usage, Reason::DisksNotEnlarged, message)
}
