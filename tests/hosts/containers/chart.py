"""Renders the Helm chart, and runs its pods as a kubelet would: their command, variables, volumes and probes."""
import base64
import json
import signal
import subprocess

import yaml
from image import REPOSITORY

from engine import GATEWAY, eventually, http

CHART = REPOSITORY / "config/helm/kq"
# Every optional part that needs no other operator.
EVERYTHING = {
    "tls": {"existingSecret": "kq-tls"}, "sasl": {"existingSecret": "kq-sasl"}, "clusterId": "shop",
    "external": {"enabled": True, "type": "NodePort", "host": "outside.test"}, "schemaRegistry": {"enabled": True},
}
INSECURE = {"insecure": True}


def helm(*arguments, values, chart=CHART):
    values = json.dumps({"image": {"repository": "kq"}, **values})
    return subprocess.run(["helm", *arguments, "kq", chart, "--namespace", "shop", "--values", "-"], input=values,
                          capture_output=True, text=True, check=False)


def render(values, *arguments):
    """The objects, by kind and name."""
    done = helm("template", *arguments, values=values)
    assert done.returncode == 0, done.stderr
    return {(item["kind"], item["metadata"]["name"]): item for item in yaml.safe_load_all(done.stdout) if item}


def settings(objects):
    """The lines of the brokers' server.properties."""
    return set(objects["ConfigMap", "kq"]["data"]["server.properties"].splitlines())


class StatefulSet:
    def __init__(self, engine, objects, secrets=None):
        self.engine, self.objects, self.secrets = engine, objects, secrets or {}
        self.spec = objects["StatefulSet", "kq"]["spec"]
        self.pod = self.spec["template"]["spec"]
        self.pods, self.claims = {}, {}
        self.revision = "kq-first"

    def volume(self, ordinal, name):
        if name in [claim["metadata"]["name"] for claim in self.spec["volumeClaimTemplates"]]:
            if ordinal not in self.claims:
                self.claims[ordinal] = self.engine.volume(files={"lost+found/.keep": ""})
            return self.claims[ordinal]
        return self.project(next(volume for volume in self.pod["volumes"] if volume["name"] == name))

    def project(self, source):
        """A volume with the entries of a ConfigMap or Secret, or an empty one."""
        files = {}
        if "configMap" in source:
            files = self.objects["ConfigMap", source["configMap"]["name"]]["data"]
        elif "secret" in source:
            files = self.secrets[source["secret"]["secretName"]]
        # A kubelet makes each entry a link into a hidden directory.
        directory = self.engine.volume(files={f"..data/{entry}": text for entry, text in files.items()})
        for entry in files:
            (directory / entry).symlink_to(f"..data/{entry}")
        return directory

    def run(self, ordinal, container, volumes):
        """Starts one container of a pod. `volumes` has those that the pod has already, by name."""
        fields = {"metadata.name": f"kq-{ordinal}", "spec.nodeName": "worker", "status.hostIP": GATEWAY,
                  "metadata.labels['controller-revision-hash']": self.revision}
        env = {item["name"]: item["value"] if "value" in item else fields[item["valueFrom"]["fieldRef"]["fieldPath"]]
               for item in container["env"]}
        env.update(KUBERNETES_SERVICE_HOST=GATEWAY, KUBERNETES_SERVICE_PORT="6443")
        mounts = {mount["mountPath"]: volumes.get(mount["name"]) or self.volume(ordinal, mount["name"])
                  for mount in container["volumeMounts"]}
        service = self.objects.get(("Service", f"kq-{ordinal}-external")) if "ports" in container else None
        ports = {port["nodePort"]: self.port(port["targetPort"]) for port in service["spec"]["ports"]} if service else {}
        return self.engine.start(env, hostname=f"kq-{ordinal}", command=container["command"] + container.get("args", []),
                                 volumes=mounts, ports=ports,
                                 writable=not container["securityContext"]["readOnlyRootFilesystem"])

    def start(self, *ordinals):
        """Each pod gets a new address, and a zone in place of the init container. Names resolve once all are running."""
        for ordinal in ordinals:
            zone = self.engine.volume(files={"rack": f"zone-{ordinal % 3}\n"})
            self.pods[ordinal] = self.run(ordinal, self.pod["containers"][0], {"run": zone})
        for ordinal in ordinals:
            self.engine.name(self.pods[ordinal].address, f"kq-{ordinal}.{self.spec['serviceName']}.shop.svc.cluster.local")
        self.engine.name(self.pods[0].address, "kq.shop.svc.cluster.local")
        for kind in ["startupProbe", "readinessProbe", "livenessProbe"]:
            for ordinal in ordinals:
                eventually(f"pod {ordinal} passes its {kind}", lambda ordinal=ordinal, kind=kind: self.passes(ordinal, kind))

    def start_job(self, name):
        pod = self.objects["Job", name]["spec"]["template"]["spec"]
        container, sources = pod["containers"][0], {volume["name"]: volume for volume in pod["volumes"]}
        mounts = {mount["mountPath"]: self.project(sources[mount["name"]]) for mount in container["volumeMounts"]}
        return self.engine.start(hostname=name, command=container["command"] + container["args"], volumes=mounts)

    def secret(self, reference):
        if rendered := self.objects.get(("Secret", reference["name"])):
            return base64.b64decode(rendered["data"][reference["key"]]).decode()
        return self.secrets[reference["name"]][reference["key"]]

    def scrape(self, ordinal, without=()):
        """Asks a pod for its metrics from another host, as the PodMonitor says, but without the named fields.

        Returns the status, which is 0 without a response, and the body.
        """
        endpoint = self.objects["PodMonitor", "kq"]["spec"]["podMetricsEndpoints"][0]
        tls, host, port = endpoint["tlsConfig"], endpoint["tlsConfig"]["serverName"], self.port(endpoint["port"])
        references = {"cacert": tls["ca"]["secret"]}
        if "cert" in tls and "cert" not in without:
            references.update(cert=tls["cert"]["secret"], key=tls["keySecret"])
        directory = self.engine.volume(files={option: self.secret(reference) for option, reference in references.items()})
        options = [word for option in references for word in [f"--{option}", directory / option]]
        if "basicAuth" in endpoint and "basicAuth" not in without:
            options += ["--user", ":".join(self.secret(endpoint["basicAuth"][key]) for key in ["username", "password"])]
        done = subprocess.run(["curl", "--silent", "--noproxy", "*", "--max-time", "10", "--write-out", "%{http_code}", *options,
                               "--resolve", f"{host}:{port}:{self.pods[ordinal].address}",
                               f"{endpoint['scheme']}://{host}:{port}/metrics"], capture_output=True, text=True, check=False)
        return int(done.stdout[-3:]), done.stdout[:-3]

    def port(self, name):
        return next(port["containerPort"] for port in self.pod["containers"][0]["ports"] if port["name"] == name)

    def passes(self, ordinal, kind):
        pod, probe = self.pods[ordinal], self.pod["containers"][0][kind]
        assert pod.process.poll() is None, f"pod {ordinal} has exited"
        if "exec" in probe:
            return pod.execute("sh", "-c", '"$@" >/dev/null 2>&1; echo $?', "sh", *probe["exec"]["command"]).split()[-1] == "0"
        probe = probe["httpGet"]
        return http(f"http://{pod.address}:{self.port(probe['port'])}{probe['path']}")[0] == 200

    def kill(self, *ordinals):
        for ordinal in ordinals:
            self.pods[ordinal].stop(signal.SIGKILL)

    def kq(self, *arguments, code=0):
        """Runs kq in the first pod, as the documentation does."""
        return self.pods[0].execute("kq", *arguments, "--command-config", "/mnt/shared/config/client.properties", code=code)
