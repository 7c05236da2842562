// SPDX-License-Identifier: Apache-2.0
// The table of detectors.
#include "fingerprint/detector.h"
#include "fingerprint/rdma.h"

namespace drover::fingerprint {

std::span<const Detector> detectors() {
    static constexpr Detector kDetectors[] = {
        {"cpu", detect_cpu},
        {"memory", detect_memory},
        {"storage", detect_storage},
        {"host", detect_host},
        {"kernel", detect_kernel},
        {"cgroup", detect_cgroup},
        {"signal", detect_signals},
        {"network", detect_network},
        {"nomad", detect_nomad},
        {"bridge", detect_bridge},
        {"isolation", detect_isolation},
        {"cni", detect_cni},
        {"plugins_cni", detect_cni_plugins},
        {"secrets_plugins", detect_secrets_plugins},
        {"host_volume_plugins", detect_host_volume_plugins},
        {"hugepages", detect_hugepages},
        {"rdma", detect_rdma},
        {"env_aws", detect_aws},
        {"env_gce", detect_gce},
        {"env_azure", detect_azure},
        {"env_digitalocean", detect_digitalocean},
    };
    return kDetectors;
}

}  // namespace drover::fingerprint
