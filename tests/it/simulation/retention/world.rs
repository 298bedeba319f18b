//! Gives a deployment to the webhook, to `inject --check`, and to the `init` of the first pod of each pool.

use std::collections::BTreeMap;
use std::fs;

use kraftlet::base::yaml;
use kraftlet::inject::{ManifestInputs, check_files};
use serde_json::{Value, json};

use crate::settings_changes::{config_map, update_beside};
use crate::simulation::retention::model::{Deployment, Place};
use crate::support::disruption_reviews::example;
use crate::support::fake_api_server::FakeApiObjects;
use crate::support::local_cluster::{LocalCluster, text};

pub(super) struct World {
    pub is_of_chart: bool,
    pub is_formed: bool,
    api: FakeApiObjects,
    /// By their paths, as they were sent.
    stored: BTreeMap<String, Value>,
    machine: LocalCluster,
    /// Without pools and properties.
    local_settings: Value,
}

impl World {
    pub(super) fn new(is_of_chart: bool) -> Self {
        let machine = LocalCluster::new(&["--replicas", "1"]);
        let settings = fs::read_to_string(machine.path("cluster.yaml")).unwrap();
        let local_settings = yaml::parse(&settings).unwrap().unwrap().value();
        let api = FakeApiObjects::default();
        Self { is_of_chart, is_formed: false, api, stored: BTreeMap::new(), machine, local_settings }
    }

    /// Sends the changed objects in Helm's order, until one is refused. Returns the warnings.
    pub(super) async fn apply(&mut self, deployment: &Deployment) -> Result<String, String> {
        let mut warnings = Vec::new();
        for (resource, path, object) in self.objects(deployment) {
            let old = self.stored.get(&path).unwrap_or(&Value::Null);
            if *old != object {
                warnings.extend(update_beside(&self.api, resource, old, &object).await?);
                self.store(path, object);
            }
        }
        Ok(warnings.join("\n"))
    }

    pub(super) fn store_unseen(&mut self, deployment: &Deployment) {
        for (_, path, object) in self.objects(deployment) {
            self.store(path, object);
        }
    }

    fn store(&mut self, path: String, object: Value) {
        let mut with_status = object.clone();
        with_status["status"] = json!({"replicas": 1, "updatedReplicas": 1, "availableReplicas": 1});
        self.api.put(&path, with_status);
        self.stored.insert(path, object);
    }

    pub(super) fn check_manifests(&self, deployment: &Deployment) -> Result<(), String> {
        let mut objects = Vec::from_iter(self.objects(deployment).into_iter().map(|(_, _, object)| object));
        for pool in 0..deployment.pools.len() {
            let environment = json!(variables(deployment, Place::EnvFrom(pool)));
            for (name, data) in [("files", json!(files(deployment, pool))), ("env", environment)] {
                let metadata = json!({"name": format!("{name}-{pool}")});
                objects.push(json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}));
            }
        }

        let manifests = Vec::from_iter(objects.iter().map(Value::to_string)).join("\n---\n");
        let inputs = ManifestInputs { namespace: Some("prod".to_owned()), ..ManifestInputs::default() };
        check_files(&[&manifests], &inputs).remove(0).map(drop).map_err(|refusals| format!("{refusals:?}"))
    }

    /// Returns the `server.properties` that `init` has written, and its output. A pod of a formed cluster gets a disk with records.
    pub(super) fn init(&self, deployment: &Deployment, pool: usize) -> Result<(String, String), String> {
        let pod = format!("{}-0", pool_name(pool));
        let data = self.machine.path(&format!("pods/{pod}/data"));
        if self.is_formed && !data.exists() {
            self.run_init(&deployment.only(|_| false), pool, false).unwrap();
        }
        if self.is_formed && !data.join("orders-0").exists() {
            for partition in ["__cluster_metadata-0", "orders-0"] {
                fs::create_dir_all(data.join(partition)).unwrap();
                fs::write(data.join(partition).join("00000000000000000000.log"), [0; 4096]).unwrap();
            }
        }

        let output = self.run_init(deployment, pool, self.is_formed)?;
        Ok((fs::read_to_string(self.machine.path(&format!("pods/{pod}/run/server.properties"))).unwrap(), output))
    }

    fn run_init(&self, deployment: &Deployment, pool: usize, is_formed: bool) -> Result<String, String> {
        let mut settings = self.local_settings.clone();
        settings["formed"] = json!(is_formed);
        settings["pools"] = pools(deployment);
        settings["properties"] = properties(deployment);
        fs::write(self.machine.path("cluster.yaml"), settings.to_string()).unwrap();

        let folder = self.machine.path("properties");
        let _ = fs::remove_dir_all(&folder);
        fs::create_dir(&folder).unwrap();
        for (name, content) in files(deployment, pool) {
            fs::write(folder.join(name), content).unwrap();
        }

        let mut command = self.machine.command(&["init"], &[("POD_NAME", &format!("{}-0", pool_name(pool)))]);
        command.envs(variables(deployment, Place::EnvFrom(pool))).envs(variables(deployment, Place::Variable(pool)));
        let output = command.output().unwrap();
        let printed = text(&output.stdout) + &text(&output.stderr);
        if output.status.success() { Ok(printed) } else { Err(printed) }
    }

    /// The resource and the path of each object, and the object.
    fn objects(&self, deployment: &Deployment) -> Vec<(&'static str, String, Value)> {
        let settings = json!({
            "clusterId": self.local_settings["clusterId"], "formed": self.is_formed, "quorum": {"type": "static"},
            "pools": pools(deployment), "properties": properties(deployment), "propertiesFolder": "/properties",
        });
        let mut settings = config_map(&settings.to_string());
        settings["apiVersion"] = json!("v1");
        settings["kind"] = json!("ConfigMap");
        if self.is_of_chart {
            settings["metadata"]["annotations"] = json!({"kraftlet.dev/settings-revision": "1a"});
        }

        let mut objects = vec![("configmaps", "/api/v1/namespaces/prod/configmaps/events".to_owned(), settings)];
        for pool in 0..deployment.pools.len() {
            let path = format!("/apis/apps/v1/namespaces/prod/statefulsets/{}", pool_name(pool));
            objects.push(("statefulsets", path, stateful_set(deployment, pool)));
        }
        objects
    }
}

fn pool_name(pool: usize) -> String {
    format!("pool{pool}")
}

fn variable_name(key: &str) -> String {
    format!("KAFKA_{}", key.to_uppercase().replace('.', "_"))
}

fn pools(deployment: &Deployment) -> Value {
    let entry = |(pool, role): (usize, &&str)| {
        let roles = if *role == "combined" { json!(["broker", "controller"]) } else { json!([role]) };
        let ids = json!({"first": 10 * pool, "last": 10 * pool + 9});
        json!({"statefulSet": pool_name(pool), "service": "events", "roles": roles, "replicas": 1, "nodeIds": ids})
    };
    deployment.pools.iter().enumerate().map(entry).collect()
}

fn properties(deployment: &Deployment) -> Value {
    let mut sections = json!({});
    for ((place, key), value) in &deployment.lines {
        if let Place::Section(role) = place {
            sections[*role][*key] = json!(value);
        }
    }
    sections
}

fn files(deployment: &Deployment, pool: usize) -> BTreeMap<String, String> {
    let mut files = BTreeMap::<_, String>::new();
    for ((place, key), value) in &deployment.lines {
        if let Place::File(own, role) = place
            && *own == pool
        {
            files.entry(format!("{role}.properties")).or_default().push_str(&format!("{key}={value}\n"));
        }
    }
    files
}

fn variables(deployment: &Deployment, place: Place) -> BTreeMap<String, String> {
    let lines = deployment.lines.iter().filter(|((own, _), _)| *own == place);
    lines.map(|((_, key), value)| (variable_name(key), value.clone())).collect()
}

fn stateful_set(deployment: &Deployment, pool: usize) -> Value {
    let mut set = example("StatefulSet");
    set["metadata"]["name"] = json!(pool_name(pool));
    set["spec"]["replicas"] = json!(1);

    let pod = &mut set["spec"]["template"]["spec"];
    pod["volumes"] = json!([{"name": "files", "configMap": {"name": format!("files-{pool}")}}]);
    let kafka = &mut pod["containers"][0];
    kafka["volumeMounts"].as_array_mut().unwrap().push(json!({"name": "files", "mountPath": "/properties"}));
    kafka["envFrom"] = json!([{"configMapRef": {"name": format!("env-{pool}")}}]);
    let env = variables(deployment, Place::Variable(pool)).into_iter();
    kafka["env"] = env.map(|(name, value)| json!({"name": name, "value": value})).collect();
    set
}
