#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
# Whole nodes, partitions, start times, dependencies on elements, and what steps inherit.
# shellcheck disable=SC2016,SC2154  # jobs expand the variables, and functions.sh sets $job

# case: exclusive
run --exclusive --gres=gpu:4 <<'END'
#!/bin/bash
show CPUS_ON_NODE GPUS_ON_NODE
srun -n4 -c4 true && echo "the step fits"
END

# case: partition
refused sbatch -p debug -t 31 --wrap true
run -p debug --gres=gpu:2 <<'END'
#!/bin/bash
show JOB_PARTITION JOB_NODELIST CPUS_ON_NODE
END
sacct -nPX -j "$job" -o Partition
sinfo -h -p debug -o '%P %l %N'

# case: begin_and_update
submit --begin=now+1hour -t 10 --wrap 'echo started'
until [ "$(squeue -h -j "$job" -o %r)" = BeginTime ]; do sleep 1; done
scontrol update JobId="$job" TimeLimit=5
squeue -h -j "$job" -o '%T %l'
scontrol update JobId="$job" StartTime=now
finish

# case: resume_chain
submit --wrap 'echo first'
first=$job
submit -d "afternotok:$first" --wrap 'echo second'
second=$job
submit -d "afternotok:$second" --wrap 'echo third'
finish "$first"
sleep 10
scancel "$job" "$second"

# case: element_dependency
submit -a 1-2 -o /dev/null --wrap 'test $SLURM_ARRAY_TASK_ID = 1 || until [ -e .stop ]; do sleep 1; done'
array=$job
run -d "afterok:${array}_1" --wrap 'echo after the first element'
submit -a 1-2 -d "aftercorr:$array" -o paired-%a --wrap 'ls .stop 2>&1 | grep -c such; touch .$SLURM_ARRAY_TASK_ID'
await test -e .1
touch .stop
await test -e .2
await has_ended "$job"

# case: singletons_at_once
for _ in 1 2 3; do
    sbatch -QW -J same -d singleton -o /dev/null --wrap 'mkdir .lock || echo overlap >>log; sleep 2; rmdir .lock; echo ran >>log' &
done
wait

# case: step_wait
run -n2 <<'END'
#!/bin/bash
srun --wait=2 bash -c '[ $SLURM_PROCID = 0 ] || sleep 600' || echo "the step was ended"
END

# case: limits
ulimit -Ss 16384
run -N2 <<'END'
#!/bin/bash
ulimit -s
ulimit -Ss 65536
srun bash -c 'ulimit -s'
END

# case: salloc
salloc -Q -n2 srun bash -c 'show NTASKS'

# case: element_times
submit -a 1-2 -o /dev/null --wrap 'sleep $((SLURM_ARRAY_TASK_ID * 8 - 8))'
await has_ended "$job"
sacct -nPX -j "$job" -o ElapsedRaw | awk '{ print ($1 < 6 ? "short" : "long") }' | sort

# case: several_partitions
for feature in fast large; do
    run -p debug,fast -t 5 -C $feature --wrap 'echo $SLURM_JOB_NODELIST'
done

# case: user_namespace
run --wrap 'unshare -Urm sh -c "mount -t tmpfs none /mnt 2>/dev/null || mount -t tmpfs none /tmp; id -u"'

# case: teammate
submit -J private --wrap 'umask 077; echo secret >.secret; until [ -e .stop ]; do sleep 1; done'
await test -s .secret
for command in "scancel $job" "scancel -s USR1 -b $job" "scontrol requeue $job" "scontrol update job=$job TimeLimit=1" \
    "srun --jobid $job cat $PWD/.secret" "scontrol write batch_script $job -"; do
    ask bob "$command 2>/dev/null | grep secret"
done
ask bob "squeue -h -j $job -o '%j %u %T'"
touch .stop
finish

# case: ended_srun
has_job() { [ -n "$(squeue -h -n "$1")" ]; }
srun -J ended-by-signal bash -c 'touch .started; sleep 600' 2>/dev/null &
await test -e .started
kill $! && wait
while has_job ended-by-signal; do sleep 1; done

# case: joined_step
submit -n2 --wrap 'touch .started; until [ -e .stop ]; do sleep 1; done'
await test -e .started
echo input | status srun --jobid "$job" --overlap -n1 bash -c 'cat; exit 3'
srun --jobid "$job" --overlap -n1 flock .lock bash -c 'touch .locked; sleep 600' </dev/null >/dev/null 2>&1 &
await test -e .locked
kill $! && wait
flock .lock echo "the step has ended"
squeue -h -j "$job" -o %T
touch .stop
finish

# case: alone_other_team
while [ -n "$(squeue -h)" ]; do sleep 1; done
submit -N2 --exclusive --gres=gpu:4 --wrap 'touch .started; until [ -e .stop ]; do sleep 1; done'
await test -e .started
ask carol "sinfo -hN -p $PARTITION -o '%N %t %C'"
touch .stop
finish

# case: alone_restart
submit -n2 --wrap 'touch .started; until [ -e .stop ]; do sleep 1; done'
await test -e .started
slowly() { echo before; await test -e .restarted; echo after; }
slowly | srun bash -c 'touch .piped; cat' >piped 2>/dev/null &
slowly | srun --jobid "$job" --overlap -n1 bash -c 'touch .joined; cat' >joined 2>/dev/null &
await test -e .piped -a -e .joined
ask restart
touch .restarted
wait
touch .stop
finish
