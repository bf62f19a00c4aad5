//! The rule for pods on lost nodes, which stay Terminating until their node returns.
//!
//! Steps that leave the pod's volume alone stop waiting for it. Its name and its volume are not used again, because the
//! process may still run: only a person can know that, so the status names the command.

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

use crate::cluster::observe::Observed;
use crate::kube::pods;
use crate::problem::Problem;

pub fn stranded_pods(observed: &Observed) -> Vec<Problem> {
    let members = observed.staying().map(|member| &member.pod);
    let all = members.chain([&observed.restore_pod, &observed.copy_pod, &observed.adopter]);
    let describe = |pod: &Pod| {
        let name = pod.name_any();
        let message = format!(
            "the pod {name} does not terminate, so its node is probably lost. Bring the node back, or make sure that \
            it is powered off and run: kubectl delete pod {name} --force"
        );
        Problem::new("PodStranded", message)
    };
    all.flatten()
        .filter(|pod| pods::is_stranded(pod, observed.now))
        .map(describe)
        .collect()
}
