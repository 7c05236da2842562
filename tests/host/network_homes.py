# SPDX-License-Identifier: Apache-2.0
"""Sets up homes on an NFS server that squashes root, and a worker that has them under autofs, with accounts in NSS."""
from host_cluster import Cluster

PEOPLE = {"alice": ("baseline", "2001:100"), "bob": ("restricted", "1234567:1234567")}

FILE_SERVER = """
mkdir -p /export/alice/project/bin /export/bob/project/bin /export/lab
printf '#!/bin/sh\\necho own program\\n' | tee /export/{alice,bob}/project/bin/{date,../train}
chown -R 2001:100 /export/alice; chown -R 1234567:1234567 /export/bob; chgrp 70000 /export/lab
chmod -R 700 /export/alice /export/bob; chmod 770 /export/lab
echo '/export 192.0.2.0/24(rw,root_squash,no_subtree_check)' >/etc/exports
printf '[nfsd]\\ngrace-time=10\\nlease-time=10\\n' >/etc/nfs.conf
systemctl start nfs-server"""

WORKER = """
cd /var/lib/extrausers
printf '%s\\n' alice:x:2001:100::/home/alice:/bin/sh bob:x:1234567:1234567::/home/bob:/bin/sh >passwd
printf '%s\\n' lab:x:70000:alice,bob bob:x:1234567: >group
sed -i -E 's/^(passwd|group):.*/\\1: files extrausers/' /etc/nsswitch.conf
echo '/home /etc/auto.home' >/etc/auto.master
echo '* -fstype=nfs4 SERVER:/export/&' >/etc/auto.home
systemctl enable --now autofs
mkfs.ext4 -q /root/disk 16M; mkdir /srv/disk; mount -o loop /root/disk /srv/disk
cat >/etc/drover.d/volumes.hcl <<END
client {
  cpu_total_compute = 10000
  host_volume "home" { path = "/home" }
  host_volume "disk" { path = "/srv/disk" }
}
END"""


def add_team(cluster: Cluster, person: str) -> str:
    """Creates a namespace with the person's name, and returns a token for it."""
    level, ids = PEOPLE[person]
    cluster.cli("namespace", "apply", "-", stdin=f"""
        name      = "{person}"
        isolation = "{level}"
        runs {{
          volume "home" {{ path = "/home" }}
          users = {{ {person} = "{ids}" }}
        }}""")
    cluster.cli("acl", "policy", "apply", person, "-", stdin=f'namespace "{person}" {{ policy = "write" }}')
    return cluster.cli("acl", "token", "create", "-name", person, "-policy", person, "-t", "{{.SecretID}}").strip()
