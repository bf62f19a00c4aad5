//! Applies events to the world. An event whose target does not exist has no effect.

use serde_json::{Value, json};
use taffrail_crds::{ACCEPT_DATA_LOSS, MANAGED_BY, REPLACE, ROLL_BACK_TO};
use taffrail_operator::defaults::MemberDefaults;

use crate::case::{BROKEN, Event, Release, Target};
use crate::oracles::{Verdict, cluster};
use crate::simulation::Simulation;
use crate::world::{Cut, Key, World, etcd, kind_named, text};

impl Simulation {
    pub async fn apply(&mut self, event: &Event) -> Verdict {
        if !matches!(event, Event::ChangeSpec(_) | Event::Kubectl(_)) {
            self.note(format!("{event:?}"));
        }
        match event {
            Event::ChangeSpec(patch) => self.change_spec(patch),
            Event::CorrectSpec => self.correct_spec(),
            Event::CommitRollback(backup) => self.commit_rollback(backup),
            Event::Reapply(age) => self.reapply(*age),
            Event::Kubectl(command) => self.kubectl(command).await?,
            Event::UpgradeOperator(release) => self.upgrade_operator(*release),
            Event::RestartOperator => self.restart_operator(),
            Event::Evict(target) => self.with_member(*target, evict),
            Event::Crash(target) => self.with_member(*target, World::crash),
            Event::Replace(target) => self.with_member(*target, |world, member| {
                world.change(
                    "EtcdMember",
                    member,
                    json!({"metadata": {"annotations": {REPLACE: "test"}}}),
                );
            }),
            Event::LoseNode(target) => self.with_member(*target, lose_node),
            Event::WipeDisk(target) => self.damage(*target, World::empty_volume),
            Event::RevertDisk(target) => {
                let mut snapshots = self.snapshots.clone();
                self.damage(*target, |world, claim| {
                    world.revert_volume(claim, snapshots.remove(claim))
                });
            }
            Event::DeleteClaim(target) => self.damage(*target, World::delete_claim),
            Event::DeleteClaimAndPod(target) => {
                self.damage(*target, World::delete_claim);
                self.with_member(*target, evict);
            }
            Event::DeleteSecret(position) => delete_secret(&self.world, *position),
            Event::RenamePriorityClass => self.rename_priority_class(),
            Event::FailRequests(kind) => self
                .world
                .control(|controls| controls.failing_requests = [(*kind).into()].into()),
            Event::CutOffOperator => self
                .world
                .control(|controls| controls.operator_cut_off = Some(Cut::Dropped)),
            Event::RestoreObjects => restore_objects(&self.world),
            Event::Backups(event) => self.apply_backup_event(*event).await?,
            Event::EndOutages => end_outages(&self.world),
        }
        Ok(())
    }

    /// Ends the outages and corrects the release and the spec. Lost data stay lost.
    pub fn end_all_faults(&mut self) {
        self.note("all faults end");
        end_outages(&self.world);
        if format!("{:?}", self.world.state().settings).contains(BROKEN) {
            self.upgrade_operator(Release::Image("taffrail:test"));
        }
        self.correct_spec();
    }

    /// Remembers the contents of the volumes that have no snapshot yet.
    pub fn take_snapshots(&mut self) {
        for disk in self.world.state().disks.values() {
            if let Some(data) = &disk.data {
                self.snapshots
                    .entry(disk.claim.name.clone())
                    .or_insert_with(|| data.clone());
            }
        }
    }

    fn spec(&self) -> Value {
        cluster(&self.world.state())["spec"].clone()
    }

    /// Commits the present spec. Annotations stay in Git until they are replaced.
    pub fn commit(&mut self, annotations: Option<Value>) {
        let annotations = annotations.or_else(|| Some(self.commits.last()?["annotations"].clone()));
        self.commits
            .push(json!({"spec": self.spec(), "annotations": annotations.unwrap_or(json!({}))}));
    }

    fn change_spec(&mut self, patch: &Value) {
        let spec = self.spec();
        let field = |pointer: &str| patch.pointer(pointer).or(spec.pointer(pointer)).unwrap_or(&Value::Null);
        // The CRD refuses this, but the simulated API server does not evaluate its rules.
        if field("/auth/enabled") == true && field("/tls/client/mode") == "Disabled" {
            return;
        }
        self.note(format!("spec: {patch}"));
        self.world.change("EtcdCluster", "main", json!({"spec": patch}));
        self.commit(None);
    }

    fn correct_spec(&mut self) {
        let spec = self.spec();
        let is_broken = |pointer: &str| text(&spec, pointer).contains(BROKEN);
        let class = text(&spec, "/podTemplate/priorityClassName");
        let is_class_missing = self.world.state().controls.missing_priority_classes.contains(class);
        let lacks_nodes = spec["replicas"].as_u64() > Some(3) && spec["podTemplate"]["affinity"].is_object();
        let corrections = [
            (
                is_broken("/image"),
                json!({"image": self.start.image(text(&spec, "/version"))}),
            ),
            (is_broken("/options/broken"), json!({"options": {BROKEN: null}})),
            (
                is_broken("/podTemplate/nodeSelector/pool"),
                json!({"podTemplate": {"nodeSelector": null}}),
            ),
            (
                is_broken("/storage/className"),
                json!({"storage": {"className": "standard"}}),
            ),
            (is_broken("/updates/window/schedule"), json!({"updates": null})),
            (is_class_missing, json!({"podTemplate": {"priorityClassName": null}})),
            (lacks_nodes, json!({"podTemplate": {"affinity": null}})),
            (spec["paused"] == true, json!({"paused": false})),
            (spec["replicas"] == 0, json!({"replicas": 3})),
        ];
        for (_, patch) in corrections.iter().filter(|(is_needed, _)| *is_needed) {
            self.change_spec(patch);
        }
    }

    fn commit_rollback(&mut self, backup: &str) {
        let request = json!({ROLL_BACK_TO: backup, ACCEPT_DATA_LOSS: "main"});
        if self.commits.iter().all(|commit| commit["annotations"] != request) {
            self.consent.allow_rollback(&self.world.state(), backup);
        }
        self.commit(Some(request));
        self.reapply(0);
    }

    fn reapply(&self, age: usize) {
        let commit = &self.commits[self.commits.len().saturating_sub(age + 1)];
        let (mut spec, mut live) = (commit["spec"].clone(), self.spec());
        // Volumes cannot shrink, and a restored cluster must go on adopting its volumes.
        spec["storage"]["size"] = live["storage"]["size"].take();
        if let Some(bootstrap) = live.get("bootstrap") {
            spec["bootstrap"] = bootstrap.clone();
        }
        let key = Key::new("EtcdCluster", "default", "main");
        self.world.state().api.edit(&key, |cluster| cluster["spec"] = spec);
        self.world.change(
            "EtcdCluster",
            "main",
            json!({"metadata": {"annotations": commit["annotations"]}}),
        );
    }

    fn rename_priority_class(&mut self) {
        let old = self.spec()["podTemplate"]["priorityClassName"]
            .as_str()
            .map(str::to_owned);
        self.world
            .control(|controls| controls.missing_priority_classes.extend(old));
        let new = format!("high-{}", self.commits.len());
        self.change_spec(&json!({"podTemplate": {"priorityClassName": new}}));
    }

    fn upgrade_operator(&mut self, release: Release) {
        let (image, defaults) = match release {
            Release::Image(image) => (image, "{}"),
            Release::Defaults(defaults) => ("taffrail:test", defaults),
        };
        self.world.state().settings.member_image = Some(image.into());
        self.world.state().settings.member_defaults = MemberDefaults::parse(defaults).expect("valid defaults");
        self.restart_operator();
    }

    fn with_member(&self, target: Target, act: impl FnOnce(&World, &str)) {
        if let Some(member) = find_member(&self.world, target) {
            act(&self.world, &member);
        }
    }

    fn damage(&mut self, target: Target, act: impl FnOnce(&World, &str)) {
        let Some(member) = find_member(&self.world, target) else {
            return;
        };
        let name = format!("data-{member}");
        let claim = self.world.get("PersistentVolumeClaim", &name);
        if claim.is_some_and(|claim| claim["status"]["phase"] == "Bound") {
            act(&self.world, &name);
            self.safety.after_disk_fault(&self.world.state());
        }
    }
}

fn find_member(world: &World, target: Target) -> Option<String> {
    let state = world.state();
    let mut members: Vec<_> = state.api.of_kind("EtcdMember").collect();
    members.sort_by_key(|(_, member)| member["spec"]["serial"].as_i64());
    let is_ready = |name: &str| {
        let mut processes = state.processes.iter();
        processes.any(|(uid, process)| process.pod.name == name && etcd::is_ready(&state, uid))
    };
    let mut names = members.iter().map(|(key, _)| key.name.clone());
    match target {
        Target::Nth(position) => names.cycle().nth(position),
        Target::Unready => names.find(|name| !is_ready(name)),
    }
}

fn evict(world: &World, member: &str) {
    if world.get("Pod", member).is_some() {
        world.delete("Pod", member);
    }
}

fn lose_node(world: &World, member: &str) {
    if world
        .get("Pod", member)
        .is_some_and(|pod| pod["spec"]["nodeName"].is_string())
    {
        world.lose_node_of(member);
    }
}

fn delete_secret(world: &World, position: usize) {
    let mut secrets = world.all("Secret");
    secrets.retain(|secret| secret["metadata"]["labels"][MANAGED_BY].is_string());
    if let Some(secret) = secrets.iter().cycle().nth(position) {
        world.delete("Secret", text(secret, "/metadata/name"));
    }
}

fn end_outages(world: &World) {
    world.control(|controls| {
        controls.nodes_down.clear();
        controls.failing_requests.clear();
        controls.operator_cut_off = None;
    });
}

/// Finished EtcdBackups keep their status, so that later events still have backups to roll back to.
fn restore_objects(world: &World) {
    let mut backups = world.all("EtcdBackup");
    backups.retain(|backup| backup["status"]["phase"] == "Succeeded");
    world.lose_and_restore_namespace();
    for backup in backups {
        world.create(&backup.to_string());
        let key = Key::of(kind_named("EtcdBackup"), &backup);
        world
            .state()
            .api
            .edit(&key, |restored| restored["status"] = backup["status"].clone());
    }
    // Binds the claims to their restored volumes.
    world.tick();
}
