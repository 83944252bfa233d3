//! No command changes a broker's ID, directories or user without saying so.

use crate::Story;
use crate::cluster::pids;
use crate::faults::on;
use crate::secure::init;
use crate::stage::Stage;
use crate::sudo::log_in_as_user;

pub const STORIES: &[Story] = &[("identity_kept", 3, kept)];

fn kept(stage: &mut Stage) {
    for machine in &stage.machines {
        on(stage, &machine.name, "install -d -o 1500 /opt/module /srv/records");
    }
    log_in_as_user(stage);
    stage.write("server.properties", "broker.id=1\nlog.dirs=/srv/records\n");
    init(stage, &["--from", "server.properties", "--dir", "/opt/module/kq"]);
    stage.run("cluster deploy --start").exits_with(0);
    stage.run("topic create -C prod first -r 3 --wait").exits_with(0);
    assert!(stage.machines[0].path("/srv/records/first-0").is_dir());
    stage.run("cluster stop").exits_with(0);

    // Root deploys and starts the user's cluster.
    stage.run("xcall --sudo cp /srv/operator/.ssh/authorized_keys /root/.ssh").exits_with(0);
    stage.run("cluster deploy --start --ssh-user root").exits_with(0);
    on(stage, "kq1", "test $(ps -o uid= -C kqd) = 1500 && test -z \"$(find /srv/records /opt/module -user root)\"");
    stage.run("cluster stop").exits_with(0);
    // Root restores the configuration from a copy.
    stage.run("xcall --sudo chown root /opt/module/kq/config/server.properties").exits_with(0);
    stage.run("xcall --sudo chmod 644 /opt/module/kq/config/server.properties").exits_with(0);
    stage.run("cluster start").exits_with(0);
    on(stage, "kq1", "test $(ps -o uid= -C kqd) = 1500");
    stage.run("cluster stop").exits_with(0);
    assert_eq!(pids(stage), [0; 3]);

    stage.edit("cluster.toml", "id = 3\n", "id = 4\n");
    for command in ["dist --force-topology", "cluster deploy --force-topology"] {
        stage.run(command).exits_with(3).prints("from 3 to 4");
    }
    stage.edit("cluster.toml", "id = 4\n", "id = 3\n");
    stage.edit("cluster.toml", "\"/srv/records\"", "\"/srv/records\", \"/opt/module/more\"");
    stage.run("dist").exits_with(0).prints("log.dirs from /srv/records to /srv/records,/opt/module/more");
    stage.run("cluster start").exits_with(0);
}
