# SPDX-License-Identifier: Apache-2.0
# Fault injection and recovery in multi-server clusters.
drover_python_test(NAME cluster_faults SLOW LABEL e2e SCRIPT faults_test.py TIMEOUT 1200 PROCESSORS 2)
drover_python_test(NAME cluster_failed_updates LABEL e2e SCRIPT failed_updates_test.py TIMEOUT 600)
drover_python_test(NAME cluster_five_machines SLOW LABEL e2e SCRIPT five_machines_test.py TIMEOUT 900)
drover_python_test(NAME cluster_machine_setup SLOW LABEL e2e SCRIPT machine_setup_test.py TIMEOUT 600)
drover_python_test(NAME cluster_node_conditions SLOW LABEL e2e SCRIPT node_conditions_test.py TIMEOUT 600)
drover_python_test(NAME cluster_isolated_server LABEL e2e SCRIPT isolated_server_test.py TIMEOUT 600)
drover_python_test(NAME cluster_full_follower SLOW LABEL e2e SCRIPT full_follower_test.py TIMEOUT 600)
drover_python_test(NAME cluster_keepalive LABEL e2e SCRIPT keepalive_test.py TIMEOUT 600)
drover_python_test(NAME cluster_closed_port LABEL e2e SCRIPT closed_port_test.py TIMEOUT 600)
drover_python_test(NAME cluster_silent_node SLOW LABEL e2e SCRIPT silent_node_test.py TIMEOUT 600)
drover_python_test(NAME cluster_scheduler_workers LABEL e2e SCRIPT scheduler_workers_test.py TIMEOUT 600)
drover_python_test(NAME cluster_repair SLOW LABEL e2e SCRIPT repair_test.py TIMEOUT 900
  ARGS Repair DamagedStorage SingleServer AllServersLost FormerServers)
drover_python_test(NAME cluster_repair_long LABEL long SCRIPT repair_test.py ARGS RareOutages TIMEOUT 900)
drover_python_test(NAME cluster_restore SLOW LABEL e2e SCRIPT restore_test.py ARGS WithRaft TIMEOUT 600)
drover_python_test(NAME cluster_restore_long LABEL long SCRIPT restore_test.py ARGS RareRestores TIMEOUT 900)
drover_python_test(NAME cluster_renewal SLOW LABEL e2e SCRIPT renewal_test.py ARGS Renewal TIMEOUT 600)
drover_python_test(NAME cluster_renewal_long LABEL long SCRIPT renewal_test.py ARGS Outages TIMEOUT 900)
drover_python_test(NAME cluster_machine_removal LABEL e2e SCRIPT machine_removal_test.py ARGS Running TIMEOUT 600)
drover_python_test(NAME cluster_machine_removal_long LABEL long SCRIPT machine_removal_test.py ARGS Stopped Copied
  TIMEOUT 900)
drover_python_test(NAME cluster_federate LABEL e2e SCRIPT federate_test.py ARGS TwoRegions TIMEOUT 600)
drover_python_test(NAME cluster_federate_long LABEL long SCRIPT federate_test.py ARGS ThreeRegions TIMEOUT 900)
drover_python_test(NAME cluster_histories LABEL e2e SCRIPT history_test.py TIMEOUT 600)
# machine_faults.py compiles shifted_clock.c, so that it also works with the builds of other versions.
drover_python_test(NAME cluster_clock_faults SLOW LABEL e2e SCRIPT clock_faults_test.py TIMEOUT 600)
drover_python_test(NAME cluster_disks LABEL e2e SCRIPT disks_test.py TIMEOUT 600)
drover_python_test(NAME cluster_cli_failover SLOW LABEL e2e SCRIPT cli_failover_test.py TIMEOUT 600)
drover_python_test(NAME cluster_waits SLOW LABEL e2e SCRIPT waits_test.py TIMEOUT 600)
drover_python_test(NAME cluster_faults_long LABEL long SCRIPT faults_test.py ARGS --seed 2 --rounds 5 TIMEOUT 3600
  PROCESSORS 2)
drover_python_test(NAME cluster_plugin_install LABEL e2e SCRIPT plugin_install_test.py TIMEOUT 600)
drover_python_test(NAME production_guide LABEL long SCRIPT production_guide_test.py ARGS ProductionGuide TIMEOUT 1800)
drover_python_test(NAME production_variants LABEL long SCRIPT production_guide_test.py TIMEOUT 3600
  ARGS WithConsul OnlyMaxParallel SingleReplica NodeInMaintenance)
