#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
# Dependencies, signals, requeueing and queries.
# shellcheck disable=SC2016,SC2154  # jobs expand the quoted variables, and submit sets $job

# case: time_limit
run -t1 -o log --wrap 'echo started; exec sleep 600'
tail -n1 log | grep -ci 'time limit'

# case: warning_to_steps
submit_listeners -t3 --signal=USR1@120
finish_listeners

# case: warning_to_script
submit_listeners -t3 --signal=B:USR1@120
finish_listeners

# case: scancel_signal
submit_listeners
scancel -s USR1 "$job"
finish_listeners

# case: scancel_signal_batch
submit_listeners
scancel --batch --signal=USR1 "$job"
finish_listeners

# case: scancel_signal_full
submit_listeners
scancel --full --signal=SIGUSR1 "$job"
finish_listeners

# case: scancel
submit -o log --wrap 'touch .started; exec sleep 600'
await test -e .started
status scancel "$job"
finish
tail -n1 log | grep -ci cancelled
status scancel "$job"
submit -J graceful -o /dev/null --wrap 'trap "sleep 2; touch saved; exit" TERM; touch .trapped; while :; do sleep 1; done'
await test -e .trapped
scancel -u "$USER" --name graceful
finish

# case: scancel_array_element
submit -a 1-2 -o /dev/null <<<$'#!/bin/bash\ntouch .$SLURM_ARRAY_TASK_ID\nawait test -e .stop'
await test -e .1 -a -e .2
scancel "${job}_2"
finish "${job}_2"
touch .stop
finish

# case: requeue
cat >job.sh <<'END'
#!/bin/bash
#SBATCH --requeue
show JOB_ID RESTART_COUNT
[ -z "$SLURM_RESTART_COUNT" ] || exit 0
scontrol requeue "$SLURM_JOB_ID"
exec sleep 600
END
submit -o truncated job.sh
first=$job
run -o appended --open-mode=append job.sh
finish "$first"

# case: requeue_array_element
run -a 4-5 --open-mode=append <<'END'
#!/bin/bash
show RESTART_COUNT
[ "$SLURM_ARRAY_TASK_ID:$SLURM_RESTART_COUNT" = 5: ] || exit 0
scontrol requeue "${SLURM_ARRAY_JOB_ID}_5"
exec sleep 600
END

# case: hold_and_release
printf '#!/bin/sh\necho "the script as submitted"\n' >job.sh
submit --hold job.sh
rm job.sh
squeue -h -j "$job" -o '%i|%T|%r'
first=$job
submit -d "afterok:$first" --wrap 'echo second'
status scontrol hold "$job"
status scontrol release "$first"
finish "$first"
squeue -h -j "$job" -o '%i|%T|%r'
scancel "$job"
finish

# case: dependencies
submit -a 0-1 <<<$'#!/bin/bash\nawait test -e .stop\necho prepare >>order'
first=$job
submit --dependency="afterok:$first" --wrap 'echo train >>order; exit 1'
second=$job
sleep 3
squeue -h -j "$job" -o '%i|%T|%r'
submit --dependency="afterok:$first,afternotok:$second" --wrap 'echo recover >>order'
submit --dependency="afterany:$second:$job" --wrap 'echo report >>order'
touch .stop
finish

# case: failed_dependency
submit <<<$'#!/bin/bash\nawait test -e .stop\nexit 1'
submit -d "afterok:$job" --kill-on-invalid-dep=yes --wrap 'echo unreachable'
touch .stop
finish

# case: submission_from_a_job
run --wrap 'sbatch --parsable -d "afterok:$SLURM_JOB_ID" --wrap "echo continued" >.next'
cat .next >>.jobs
finish "$(cat .next)"

# case: job_queries
submit -J queried -w node1 -c2 -t 90 --mem=2G -o log <<<$'#!/bin/bash\ntouch .started\nawait test -e .stop'
await test -e .started
sleep 2
squeue | sed -n 1p
squeue --me --name queried -t RUNNING -o '%i|%j|%u|%a|%t|%T|%D|%C|%m|%l|%N|%R|%Z'
squeue -h -u "$USER" -j "$job" -o '[%.10j] [%10T] [%.3u]'
scontrol show job "$job" | grep -oE '\b(JobId|JobName|JobState|TimeLimit|NodeList|NumNodes|WorkDir|StdOut)=\S+' | sort
touch .stop
finish
squeue --format='%i|%T' --states=all --noheader --name queried
sacct -j "$job" | sed -n 1,2p
sacct -X -j "$job" -o jobname%5,state,exitcode
sacct -X --parsable --name queried --starttime 2020-01-01T00:00 --endtime now --format=JobIdRaw,Submit,Start,End
sacct -nPX -j "$job" -o Elapsed | tr 0-9 N

# case: cluster_queries
sinfo | sed -n 1p
sinfo -o %P | sed "s/$PARTITION/NAME/"
sinfo -N -o '%N|%c|%m|%f|%G'
squeue -h --states=BF,DL,RD,RF,RH,RS,RV,SI,SE,SO,STOPPED
squeue -o '%c|%d|%E|%f|%g|%G|%h|%H|%I|%J|%n|%O|%q|%U|%v|%w|%W|%x|%X|%y|%Y|%z' | sed -n 1p
sacct --helpformat | xargs -n1 | sort
sacct -P -o "$(sacct --helpformat | xargs | tr ' ' ,)" | sed -n 1p | tr '|' '\n' | wc -l
sinfo -s | sed -n 1p
sinfo -h -o %F | cut -d/ -f3,4
sinfo -o '%A|%b|%B|%C|%d|%e|%g|%h|%H|%I|%M|%O|%p|%r|%s|%S|%u|%U|%v|%V|%w|%X|%Y|%Z|%z' | sed -n 1p
sinfo -O AllocMem,Comment,Extra,GresUsed,Port,StateComplete | sed -n 1p
sinfo -hN -O NodeHost:8,CPUs:.4,Memory:.10
scontrol -dd show node node1 | grep -oE '\b(NodeName|CPUTot|RealMemory|AvailableFeatures|Gres)=\S+' | sort
scontrol -o show partition | grep -oE '\b(Default|State|TotalCPUs|TotalNodes)=\S+' | sort
scontrol show hostnames 'gpu[08-10,12],login'
scontrol show config | grep -oE '^(MaxArraySize|MinJobAge) += '
