//! Members that are pods of the simulation.

use serde_json::json;
use taffrail_etcd_client::{Etcd, EtcdSession};

use super::{Members, Volume};
use crate::world::{Data, FakeEtcd, Key, World};

pub struct Simulated {
    world: World,
    client: FakeEtcd,
    image: &'static str,
    snapshot: Option<Data>,
}

impl Simulated {
    pub fn new(image: &'static str) -> Self {
        let world = World::new();
        crate::bootstrap(&world, 0);
        Self {
            client: crate::etcd(&world),
            world,
            image,
            snapshot: None,
        }
    }
}

impl Members for Simulated {
    fn client(&self) -> &dyn Etcd {
        &self.client
    }

    fn session(&self, member: usize) -> EtcdSession {
        [crate::at(&self.world, member)].into()
    }

    fn peer_url(&self, member: usize) -> String {
        crate::url(member)
    }

    fn start(&mut self, member: usize, state: &str, listed: usize) {
        crate::member(&self.world, member, &[0, 1, 2][..listed], state);
        let key = Key::new("Pod", "default", &format!("m{member}"));
        self.world
            .state()
            .api
            .edit(&key, |pod| pod["spec"]["containers"][0]["image"] = json!(self.image));
    }

    fn kill(&mut self, member: usize) {
        let key = Key::new("Pod", "default", &format!("m{member}"));
        self.world.state().api.forget(&key);
        self.world.tick();
    }

    fn poll(&mut self, member: usize) -> Option<String> {
        self.world.tick();
        let pod = self.world.get("Pod", &format!("m{member}"))?;
        let message = pod.pointer("/status/containerStatuses/0/lastState/terminated/message")?;
        message.as_str().map(str::to_owned)
    }

    async fn write(&mut self) {
        self.world.tick();
    }

    fn snapshot_first_volume(&mut self) {
        self.snapshot = self.world.snapshot_volume("data-m0");
    }

    fn set_first_volume(&mut self, volume: Volume) {
        match volume {
            Volume::Unchanged => {}
            Volume::Empty => self.world.empty_volume("data-m0"),
            Volume::Older => self.world.revert_volume("data-m0", self.snapshot.clone()),
        }
    }
}
