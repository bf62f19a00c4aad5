//! Generates the YAML of the CRDs, which is committed next to the types.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::CustomResourceExt;

use crate::{
    EtcdBackup, EtcdBackupSchedule, EtcdCluster, EtcdDefragmentation, EtcdMember, EtcdRole, EtcdRollback, EtcdUser,
    ExternalEtcd,
};

/// A kind, and the file with its definition.
pub struct Kind {
    pub name: &'static str,
    pub file: &'static str,
    /// Builds the whole schema, which takes milliseconds.
    pub definition: fn() -> CustomResourceDefinition,
}

/// All kinds.
pub const KINDS: [Kind; 9] = [
    Kind {
        name: "EtcdCluster",
        file: "etcdclusters.yaml",
        definition: EtcdCluster::crd,
    },
    Kind {
        name: "EtcdMember",
        file: "etcdmembers.yaml",
        definition: EtcdMember::crd,
    },
    Kind {
        name: "EtcdBackup",
        file: "etcdbackups.yaml",
        definition: EtcdBackup::crd,
    },
    Kind {
        name: "EtcdBackupSchedule",
        file: "etcdbackupschedules.yaml",
        definition: EtcdBackupSchedule::crd,
    },
    Kind {
        name: "EtcdRollback",
        file: "etcdrollbacks.yaml",
        definition: EtcdRollback::crd,
    },
    Kind {
        name: "EtcdDefragmentation",
        file: "etcddefragmentations.yaml",
        definition: EtcdDefragmentation::crd,
    },
    Kind {
        name: "EtcdUser",
        file: "etcdusers.yaml",
        definition: EtcdUser::crd,
    },
    Kind {
        name: "EtcdRole",
        file: "etcdroles.yaml",
        definition: EtcdRole::crd,
    },
    Kind {
        name: "ExternalEtcd",
        file: "externaletcds.yaml",
        definition: ExternalEtcd::crd,
    },
];

/// Returns the definition as YAML, without parts that cause warnings of the API server.
pub fn yaml_of(definition: &CustomResourceDefinition) -> Result<String, serde_yaml_ng::Error> {
    let mut tree = serde_yaml_ng::to_value(definition)?;
    without_unknown_formats(&mut tree);
    Ok(format!(
        "# Generated from the types beside it; do not edit.\n{}",
        serde_yaml_ng::to_string(&tree)?
    ))
}

/// Removes formats that Kubernetes does not know (`uint32`, `double` on integers and the like). They only cause
/// warnings.
fn without_unknown_formats(tree: &mut serde_yaml_ng::Value) {
    match tree {
        serde_yaml_ng::Value::Mapping(fields) => {
            if fields
                .get("format")
                .and_then(|f| f.as_str())
                .is_some_and(|f| f.starts_with("uint"))
            {
                fields.remove("format");
            }
            fields.iter_mut().for_each(|(_, value)| without_unknown_formats(value));
        }
        serde_yaml_ng::Value::Sequence(items) => items.iter_mut().for_each(without_unknown_formats),
        _ => {}
    }
}
