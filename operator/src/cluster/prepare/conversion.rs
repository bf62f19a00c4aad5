//! Warns before members of stock etcd restart with Taffrail, which converts their data.

use crate::cluster::observe::Observed;
use crate::names::CONTAINER;
use crate::state::context::Context;

pub async fn warn(context: &Context, observed: &Observed) {
    let declared = context.settings.member_image(observed.cluster.spec.image.as_deref());
    if declared.is_ok_and(|image| binary(&image) == "taffrail") && binaries(observed).any(|binary| binary == "etcd") {
        let note = "the image changes from stock etcd to Taffrail. A single member converts its data, which stock etcd \
            then cannot read. Several members cannot change in place: set spec.image back. To move in either \
            direction, restore a backup into a new cluster";
        context
            .outlets
            .events
            .warn(&*observed.cluster, "DataFormatChanging", note)
            .await;
    }
}

/// Returns what each member runs, judged by the name of its image.
pub fn binaries(observed: &Observed) -> impl Iterator<Item = &str> {
    let pods = observed
        .members
        .iter()
        .filter_map(|member| member.pod.as_ref()?.spec.as_ref());
    pods.flat_map(|pod| &pod.containers)
        .filter(|container| container.name == CONTAINER)
        .filter_map(|container| container.image.as_deref())
        .map(binary)
}

/// Returns `etcd` for `registry.k8s.io/etcd:v3.6.5`.
fn binary(image: &str) -> &str {
    let name = image.rsplit('/').next().unwrap_or(image);
    name.split([':', '@']).next().unwrap_or(name)
}
