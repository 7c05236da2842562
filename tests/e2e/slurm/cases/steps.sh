#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
# srun inside and outside a job.
# shellcheck disable=SC2016,SC2154  # jobs expand the quoted variables, and submit sets $job

# case: steps_on_one_node
run -N1 -n3 <<'END'
#!/bin/bash
srun bash -c 'show PROCID LOCALID NODEID NTASKS STEP_ID' | sort
STAGE=second srun -n1 bash -c 'echo "$STAGE"; show NTASKS STEP_ID STEP_NUM_TASKS'
printf 'a\nb\n' | srun -n2 --label cat | sort
srun --unbuffered --output 'job-%j_%t.out' --error 'job-%j_%t.err' sh -c 'echo "out $SLURM_PROCID"; echo error >&2'
END

# case: steps_on_two_nodes
run <<'END'
#!/bin/bash
#SBATCH --nodes=2
#SBATCH --ntasks-per-node=2
#SBATCH --cpus-per-task=2
#SBATCH --gres=gpu:1
show NNODES NTASKS NTASKS_PER_NODE TASKS_PER_NODE JOB_CPUS_PER_NODE CPUS_ON_NODE
scontrol show hostnames | sort
export MASTER_ADDR=$(scontrol show hostnames "$SLURM_JOB_NODELIST" | head -n1)
[ "$MASTER_ADDR" = "$(hostname)" ] && echo "the script runs on the first node"
srun bash -c 'show PROCID LOCALID NODEID GPUS_ON_NODE STEP_NUM_NODES' | sort
srun -l sh -c '[ "$MASTER_ADDR" = "$(hostname)" ] && echo first || echo second' | sort
srun --ntasks=2 --ntasks-per-node=1 hostname | sort
for node in node1 node2; do srun -N1 -n1 -w "$node" hostname; done
END

# case: uneven_tasks
# Slurm gives the extra task to either node.
run -N2 -n3 --wrap 'for name in PROCID LOCALID; do srun printenv "SLURM_$name" | sort | xargs; done'

# case: gpus_per_task
run -N1 -n2 --gpus-per-task=1 --wrap 'srun printenv CUDA_VISIBLE_DEVICES | sort -u | tr 0-9 N'

# case: parallel_steps
run -N2 -n2 <<'END'
#!/bin/bash
for part in a b; do
    srun -N1 -n1 --exclusive bash -c "hostname >.$part; await test -e .a -a -e .b" &
done
wait
sort .a .b
END

# case: step_failures
run -N2 -n2 <<'END'
#!/bin/bash
srun sh -c 'exit $((2 + SLURM_PROCID))'; echo "highest code: $?"
srun sh -c 'kill -KILL $$'; echo "killed: $?"
srun sh -c '[ "$SLURM_PROCID" = 0 ] && exit 1; sleep 2; echo "the other task finishes"'
srun --kill-on-bad-exit=1 sh -c '[ "$SLURM_PROCID" = 0 ] || exec sleep 600; exit 1' || echo "both tasks ended"
srun -N3 -n3 true || echo "too many nodes"
srun no-such-program 2>/dev/null || echo "no program"
srun sh -c 'exit 7'
END

# case: srun_outside_a_job
echo input | NOTE=note status srun --gres=gpu:1 bash -c 'cat; echo "$NOTE in $PWD"; show JOB_NAME GPUS_ON_NODE; exit 5'
srun sh -c 'echo out; echo error >&2' >out 2>error
srun -N2 hostname | sort

# case: srun_pty
{
    echo 'test -t 0 && test -t 1 && echo "$SLURM_NTASKS $SLURM_JOB_NAME" >terminal; touch .typed'
    await test -e .typed -o -e .stop
    echo 'exit 6'
    await test -e .stop
} | {
    script -qec 'srun --pty bash --norc' /dev/null >/dev/null
    echo "exited with $?"
    touch .stop
}
