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
