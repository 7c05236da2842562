# SPDX-License-Identifier: Apache-2.0
"""Valid jobs that together set the fields of the job schema. A new field is included without a change here."""
from typing import Any

from api_samples import OMIT, SECOND, Overrides, omit, sample

MINUTE = 60 * SECOND
SIGNAL = {"ChangeMode": "signal", "ChangeSignal": "SIGHUP"}
MATCH = {"LTarget": "${meta.rack}", "Operand": "="}  # no node matches, so that nothing runs
DEVICE_MATCH = {"LTarget": "${device.model}", "Operand": "=", "RTarget": "x1"}
# Omits the fields that are deprecated, that servers derive, or that exclude others. job_samples() adds some of them.
FIELDS: Overrides = {
    "Affinity": MATCH,
    "Constraint": MATCH,
    "Consul": {"Cluster": "default", **omit("Namespace", "Partition")},
    "ConsulExposeConfig": omit("Path"),
    "ConsulExposePath": {"ListenerPort": "portlabel"},
    "ConsulGatewayBindAddress": omit("Name"),
    "ConsulGatewayProxy": {"EnvoyDNSDiscoveryType": "STRICT_DNS"},
    "ConsulIngressListener": {"Protocol": "http"},
    "ConsulMeshGateway": {"Mode": "local"},
    "ConsulProxy": omit("ExposeConfig"),
    "ConsulSidecarService": {"Port": "static"},
    "ConsulTransparentProxy": {"UID": "7", "ExcludeUIDs": ["8"], "ExcludeInboundPorts": ["portlabel"],
                               "ExcludeOutboundCIDRs": ["192.0.2.0/24"]},
    "ConsulUpstream": {"DestinationType": "service"},
    "DisconnectStrategy": {"Reconcile": "keep_original", "StopOnClientAfter": OMIT},
    "EphemeralDisk": {"SizeMB": 700},
    "GangPolicy": {"Recovery": "together", "RequiredTopology": "${meta.block}", "PreferredTopology": ["${meta.rack}"],
                   "Completion": OMIT},
    "Job": {"Region": "global", "Namespace": "default", "Type": "service", "NodePool": "all",
            **omit("Multiregion", "Periodic", "ParameterizedJob", "Update", "Reschedule", "Migrate", "Payload",
                   "Scheduler", "Dependencies", "Gangs", "Retention", "Partition", "Singleton", "StartAfter")},
    "JobDependency": omit("Index", "Paired"),
    "JobUILink": {"URL": "https://docs.example"},
    "LogConfig": omit("Enabled", "Output"),
    "MigrateStrategy": {"HealthCheck": "task_states", "HealthyDeadline": MINUTE},
    "NetworkResource": {"Mode": "bridge", "ReservedPorts": [{"Label": "static", "Value": 8080, "To": 80}],
                        **omit("Device", "CIDR", "IP", "MBits")},
    "NUMAResource": {"Affinity": "none", "Devices": OMIT},
    "ParameterizedJobConfig": {"Payload": "required"},
    "PeriodicConfig": {"Specs": ["@yearly"], "SpecType": "cron", "TimeZone": "Europe/Paris", "Spec": OMIT},
    "Port": {"Label": "portlabel", **omit("Value", "IgnoreCollision")},
    "RequestedDevice": {"Name": "gpu", **omit("Memory", "Config"), "Otherwise": [{"Name": "fpga", "Count": 2}],
                        "Constraints": [DEVICE_MATCH], "Affinities": [{**DEVICE_MATCH, "Weight": 7}]},
    "ReschedulePolicy": {"DelayFunction": "constant", "Interval": 10 * MINUTE, "Unlimited": False},
    "Resources": {"MemoryMB": 70, "MemoryMaxMB": 700, **omit("Cores", "DiskMB", "Networks", "IOPS")},
    "RestartPolicy": {"Mode": "delay", "Interval": 10 * MINUTE},
    "ScalingPolicy": {"Type": "horizontal"},
    "Secret": {"Provider": "nomad", "Env": OMIT},
    "Service": {"Provider": "consul", "Cluster": "default", "AddressMode": "auto", "OnUpdate": "ignore_warnings",
                "TaskName": "name", "Kind": "api-gateway", **omit("Connect", "Identity", "CheckRestart", "Namespace")},
    "ServiceCheck": {"Type": "http", "Path": "/health", "Protocol": "https", "Method": "POST", "AddressMode": "host",
                     "InitialStatus": "warning", "OnUpdate": "ignore_warnings", "TaskName": "name",
                     **omit("Expose", "Advertise")},
    "SidecarTask": {"Name": "proxy", "KillSignal": "SIGQUIT"},
    "StopWarning": {"Signal": "SIGUSR1"},
    "Task": {"Driver": "external", "KillSignal": "SIGQUIT", "Init": OMIT,
             **omit("Lifecycle", "Kind", "Services", "Identity", "ScalingPolicies", "Schedule", "DispatchPayload")},
    "TaskArtifact": {"GetterSource": "http://127.0.0.1/file", "GetterMode": "file"},
    "TaskCSIPluginConfig": {"Type": "node", "MountDir": "/plugin", "StagePublishBaseDir": "/staging"},
    "TaskGroup": omit("StopAfterClientDisconnect", "MaxClientDisconnect", "PreventRescheduleOnLost", "MaxRunDuration",
                      "Gang", "MaxConcurrent", "Requeue", "Warning", "ArrayValues"),
    "TaskInit": {"Warn": "steps", "Umask": "027", "Session": OMIT},
    "TaskLifecycle": {"Hook": "prestart"},
    "Template": {**SIGNAL, "ChangeMode": "script", "Perms": "0600", "VaultGrace": OMIT},
    "UpdateStrategy": {"HealthCheck": "manual", "HealthyDeadline": MINUTE, "ProgressDeadline": 2 * MINUTE,
                       "TemplateDeadline": 3 * MINUTE},
    "Vault": {**SIGNAL, "Cluster": "default", "Policies": OMIT},
    "VolumeMount": {"Volume": "key", "PropagationMode": "host-to-task", "SELinuxLabel": "Z"},
    "VolumeRequest": {"Name": "key", "Type": "csi", "AccessMode": "multi-node-reader-only",
                      "AttachmentMode": "file-system", **omit("Sticky", "PerAlloc")},
    "WorkloadIdentity": {**SIGNAL, "TTL": 70 * MINUTE, **omit("ServiceName", "ExtraClaims")},
}


def mesh_groups() -> list[dict[str, Any]]:
    connects = {
        "sidecar": sample("ConsulConnect", FIELDS, **omit("Native", "Gateway")),
        "ingress": {"Gateway": sample("ConsulGateway", FIELDS, **omit("Terminating", "Mesh"))},
        "terminating": {"Gateway": sample("ConsulGateway", FIELDS, **omit("Ingress", "Mesh"))},
    }
    return [sample("TaskGroup", FIELDS, Name=name, Services=[{"Name": name, "PortLabel": "80", "Connect": connect}])
            for name, connect in connects.items()]


def job_samples() -> list[dict[str, Any]]:
    sidecar = sample("Task", FIELDS, Name="sidecar", Leader=False, Lifecycle=sample("TaskLifecycle", FIELDS),
                     DispatchPayload={"File": "input"}, Resources={"Cores": 2}, Identity={"Env": True, "File": True},
                     Driver="exec", Config={"command": "true"}, Init=sample("TaskInit", FIELDS))
    batch = sample("TaskGroup", FIELDS, Tasks=[sample("Task", FIELDS), sidecar], MaxRunDuration=MINUTE,
                   MaxConcurrent=2, ArrayValues="1-99", Requeue=False, **omit("Update", "Migrate"))
    member = sample("TaskGroup", FIELDS, Gang="name", Update=OMIT)
    worker = sample("TaskGroup", FIELDS, Gang="name", Warning=sample("StopWarning", FIELDS),
                    **omit("Update", "Migrate"))
    return [sample("Job", FIELDS, ID="service"),
            sample("Job", FIELDS, ID="batch-gang", Type="batch", TaskGroups=[worker],
                   Gangs=[sample("GangPolicy", FIELDS, Completion="leader")]),
            sample("Job", FIELDS, ID="gang", TaskGroups=[member], Gangs=[sample("GangPolicy", FIELDS)]),
            sample("Job", FIELDS, ID="mesh", TaskGroups=mesh_groups()),
            sample("Job", FIELDS, ID="first", Type="batch", Retention=MINUTE, TaskGroups=[batch], Singleton=True,
                   StartAfter="2030-01-31T18:00:00Z"),
            sample("Job", FIELDS, ID="batch", Type="batch", TaskGroups=[batch],
                   Dependencies=[sample("JobDependency", FIELDS, JobID="first", After="any", Index=1)],
                   Periodic=sample("PeriodicConfig", FIELDS),
                   ParameterizedJob=sample("ParameterizedJobConfig", FIELDS))]
