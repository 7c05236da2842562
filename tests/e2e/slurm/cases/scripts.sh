#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
# Options, environments and output files of batch scripts.
# shellcheck disable=SC2016,SC2154  # jobs expand the quoted variables, and submit sets $job

# case: plain
cat >hello.sh <<'END'
#!/bin/bash
echo "$(id -un) in $PWD, with home $HOME"
echo "a warning" >&2
show JOB_ID JOBID JOB_NAME JOB_USER SUBMIT_DIR SUBMIT_HOST
show NNODES JOB_NUM_NODES NODEID PROCID LOCALID CPUS_ON_NODE
show NTASKS CPUS_PER_TASK ARRAY_TASK_ID GPUS_ON_NODE RESTART_COUNT
[ "$SLURM_JOB_NODELIST" = "$SLURMD_NODENAME" ] && echo "one node"
cat
END
sbatch hello.sh | tee submitted | awk '{ print $4 }' >.jobs
[ -s .jobs ] || exit
finish "$(cat .jobs)"
stat -c '%U %a' slurm-*.out

# case: gpu_training
mkdir logs
cat >train.sbatch <<'END'
#!/bin/bash -l
#SBATCH --job-name=train          # shown in the queue
#SBATCH --account=team
#SBATCH --nodes=1
#SBATCH --ntasks=1
#SBATCH --cpus-per-task=4
#SBATCH --gres=gpu:a100:2
#SBATCH --mem=2G
#SBATCH --time=1-02:30:00
#SBATCH --qos=normal
#SBATCH --mail-type=END,FAIL
#SBATCH --mail-user=alice@example.invalid
#SBATCH --output=logs/%x-job-%j.out
#SBATCH --error=logs/%x-job-%j.err
set -euo pipefail
show CPUS_PER_TASK CPUS_ON_NODE GPUS_ON_NODE MEM_PER_NODE NTASKS JOB_ACCOUNT
echo "devices ${CUDA_VISIBLE_DEVICES//[0-9]/N}"
[ "$SLURM_JOB_PARTITION" = "$PARTITION" ]
echo "epoch 1" >&2
END
run -p "$PARTITION" train.sbatch
sacct -PX -j "$job" -o JobName,User,Account,AllocCPUS,NNodes,Timelimit

# case: gpu_options
script=$'#!/bin/bash\nshow GPUS GPUS_PER_NODE GPUS_PER_TASK GPUS_ON_NODE CPUS_ON_NODE MEM_PER_CPU'
run -N1 --mem-per-cpu=200 --gpus=2 <<<"$script"
run -N1 --mem-per-cpu=1GB --gpus-per-node=1 --cpus-per-gpu=2 <<<"$script"
run -N1 --mem-per-cpu=200M -n2 --gpus-per-task=1 <<<"$script"

# case: directives
cat >job.sh <<'END'
#!/usr/bin/env bash

# Comments and empty lines do not end the header.
#SBATCH -J "two words" -c2
##SBATCH --gres=gpu:99
# SBATCH --nodes=99
#SBATCH --mem 300
#SBATCH --mem 400
show JOB_NAME CPUS_PER_TASK MEM_PER_NODE
#SBATCH --job-name=late
END
run job.sh
SBATCH_JOB_NAME=variable run job.sh
SBATCH_JOB_NAME=variable run --job-name flag --cpus-per-t=1 job.sh

# case: arguments
cat >job.py <<'END'
#!/usr/bin/env python3
#SBATCH -o arguments.txt
import sys
print(sys.argv[1:], "${literal} {{ text }} %{x}")
END
run job.py --time 5 'two words' '' '${HOME}' "it's"

# case: wrap
run --wrap 'echo "$SLURM_JOB_NAME" | tr a-z A-Z; echo saved >result'

# case: stdin_script
for rate in 0.1 0.01; do
    run <<END
#!/bin/sh
#SBATCH -o rate-$rate.log
echo "job \$SLURM_JOB_ID with $rate"
END
done

# case: export
export KEPT=$'two\nlines ${x}' OTHER=other
script='echo "${KEPT-unset}, ${OTHER-unset}, ${ADDED-unset}"'
run --wrap "$script"
run --export=ALL,ADDED=added --wrap "$script"
run --export=OTHER,ADDED=a=b --wrap "$script"
run --export=NONE --wrap "$script"

# case: chdir
mkdir 'sub dir'
run --chdir 'sub dir' -o here.log --wrap 'pwd; echo "$SLURM_SUBMIT_DIR"; cd ..; srun pwd; srun --chdir=/usr pwd'

# case: module_load
mkdir -p apps/solver
printf '#!/bin/sh\necho "solver of $LOADEDMODULES"\n' >apps/solver/solve
chmod +x apps/solver/solve
module() { [ "$1" != load ] || export PATH="$MODULEPATH/$2:$PATH" LOADEDMODULES="$2"; }
export -f module
MODULEPATH=$PWD/apps run <<'END'
#!/bin/bash -e
module purge
module load solver
solve
srun solve
END

# case: output_files
echo 'an earlier, longer line' | tee truncated >appended
run -J name -w node2 -o '%x-%u-%N-job-%j-100%%.log' -e /dev/null --wrap 'echo out; echo error >&2'
run -o truncated --wrap 'echo new'
run -o "$PWD/appended" --open-mode=append --wrap 'echo new'

# case: node_selection
for option in --nodelist=node2 --exclude=node1 --constraint=large '--constraint=fast&common'; do
    run "$option" --wrap 'echo "$SLURMD_NODENAME"'
    sacct -nPX -j "$job" -o NodeList
done

# case: array_range
printf '%s\n' alpha beta gamma >inputs
run <<'END'
#!/bin/bash
#SBATCH --array=1-3
sed -n "${SLURM_ARRAY_TASK_ID}p" inputs
show ARRAY_JOB_ID ARRAY_TASK_{ID,MIN,MAX,COUNT,STEP}
echo "$SLURM_JOB_ID" >>.numbers
END
echo "distinct numbers: $(sort -u .numbers | wc -l)"
diff <(sort .numbers) <(sacct -nPX -j "$job" -o JobIDRaw | sort)

# case: array_steps_and_lists
run -a 2-10:4 -o 'job-%A_%3a.log' --wrap 'echo "$SLURM_ARRAY_TASK_ID, step $SLURM_ARRAY_TASK_STEP"'
run -a 0,3,7-8 -o 'trial-%a.log' --wrap 'exit "$SLURM_ARRAY_TASK_ID"'
sacct -nPX -j "${job}_7" -o JobID,State

# case: array_limit
submit -a 0-3%1 <<<$'#!/bin/bash -e\nmkdir .lock\nawait test -e .stop\nsleep 1\nrmdir .lock'
await test -e .lock
sleep 2
squeue -h -j "$job" -o '%i|%T' | sort
squeue -h -r -j "$job" -o '%i|%K|%t' | sort
touch .stop
finish

# case: failures
run --wrap 'exit 3'
run --wrap 'kill -KILL $$'
run -e /dev/null --wrap no-such-program
run --wrap 'srun false; echo "the script continues"'
status sbatch --wait -o /dev/null --wrap 'exit 4'

# case: invalid_requests
for option in --no-such-option --time=soon --array=5-1 --mem=much --partition=missing --account=missing; do
    refused sbatch "$option" --wrap true
done
refused sbatch missing.sh
refused sbatch <<<'echo no interpreter'
refused squeue -j 999999
refused scontrol show job 999999
refused scontrol requeue 999999
refused scancel text
status sacct -nP -j 999999
