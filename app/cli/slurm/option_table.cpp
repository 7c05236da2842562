// SPDX-License-Identifier: Apache-2.0
#include "cli/slurm/options.h"

namespace drover::cli::slurm {

std::span<const OptionRow> option_table() {
    using enum Handling;
    constexpr std::string_view kJob = "sbatch srun salloc", kWithFiles = "sbatch srun", kAll = "all";
    static constexpr auto kRows = std::to_array<OptionRow>({
        {kJob, "account,A=", AtSubmission, "The namespace."},
        {kJob, "partition,p=", AtSubmission, "Partitions of the namespace, or one node pool."},
        {kJob, "job-name,J= comment=", AtSubmission, ""},
        {kJob, "time,t=", Applied, "0 and UNLIMITED mean the namespace's default."},
        {kJob, "nodes,N= ntasks,n= ntasks-per-node,tasks-per-node= cpus-per-task,c=", Applied,
         "Every node gets the same resources, and a CPU is a reserved core. A range of nodes means its "
         "minimum. At most 128 nodes."},
        {kJob, "cpus-per-gpu= mincpus=", AtSubmission, ""},
        {kJob, "ntasks-per-gpu= gpu-bind=", Applied,
         "The bindings are none, single, per_task and map_gpu. Others get a warning."},
        {kJob, "gres= gpus,G= gpus-per-node= gpus-per-task=", Applied,
         "--gres takes any device type. A type, as in gpu:a100:2, is a word of the model's name. Steps "
         "divide "
         "only GPUs."},
        {kJob, "mem= mem-per-cpu= mem-per-gpu=", AtSubmission,
         "Default: the partition's, or 8G for each GPU, or else 1G for each CPU. --mem=0 is what services "
         "leave of the smallest suitable node."},
        {kJob, "tmp=", AtSubmission, "The size of the job's own files, including /tmp."},
        {kJob, "nodelist,w= exclude,x=", Applied, "The job uses only the listed nodes."},
        {kJob, "constraint,C=", AtSubmission,
         "Features are the comma-separated items of a node's meta.features. They can be joined with either & "
         "or |."},
        {kJob, "segment=", AtSubmission,
         "The job waits for nodes of one NVLink domain. The size must be the number of nodes, or 1 for any "
         "nodes."},
        {kJob, "switches=", AtSubmission,
         "Whatever the value, the job prefers nodes with the same meta.rack, and does not wait for them."},
        {kJob, "dependency,d=", AtSubmission,
         "after, afterok, afternotok, afterany, aftercorr and singleton, on jobs or elements of the same "
         "namespace. All must be met."},
        {kJob, "begin,b=", AtSubmission, ""},
        {kWithFiles, "container-image= container-mounts= container-workdir=", AtSubmission,
         "The whole job runs in the image, on one node, and has no srun there. A mount's source must be a "
         "shared volume, or keep its path."},
        {kJob, "propagate?", Applied, "Default: the limits STACK and CORE for a job, and all for a step."},
        {kWithFiles, "output,o= error,e= input,i= open-mode=", Applied,
         "Files must be in a shared volume. Missing directories are created."},
        {kJob, "chdir,D= export= quiet,Q", Applied, ""},
        {kJob, "signal= hold,H", AtSubmission, ""},
        {kJob, "exclusive?", Applied,
         "A job gets whole nodes. With a value, or in a step, it changes nothing, because CPUs and GPUs are "
         "never shared."},
        {"sbatch", "array,a= wrap= parsable wait,W requeue no-requeue", Applied, ""},
        {"sbatch", "kill-on-invalid-dep=", Applied,
         "Such a job is always cancelled, so \"no\" gets a warning."},
        {"srun",
         "label,l unbuffered,u kill-on-bad-exit,K? pty jobid= overlap overcommit,O exact relative,r= "
         "preserve-env,E wait,W=",
         Applied, ""},
        {"srun", "mpi=", Applied, "Steps with several tasks offer PMI-1, unless the value is \"none\"."},
        {kJob, "mail-type= mail-user=", Ignored, "drover sends no mail."},
        {kJob, "qos,q= nice? priority= reservation= wckey= licenses,L= time-min= deadline=", Ignored,
         "The namespace's fair share, quota and limits decide."},
        {kJob,
         "hint= cpu-bind,cpu_bind= mem-bind= accel-bind= gres-flags= distribution,m= "
         "threads-per-core= cores-per-socket= sockets-per-node= ntasks-per-core= ntasks-per-socket= "
         "extra-node-info,B= core-spec,S= contiguous spread-job use-min-nodes prefer= "
         "oversubscribe,s",
         Ignored, "drover chooses the cores and nodes, and does not bind tasks to cores."},
        {kJob, "get-user-env? no-kill,k? profile= acctg-freq= cpu-freq= gpu-freq= network=", Ignored,
         "drover has no such setting."},
        {"sbatch", "wait-all-nodes= overcommit,O", Ignored, "It matters only to srun here."},
        {"srun", "whole", Ignored, "A step can use all of the job's CPUs."},
        {kJob, "test-only", Refused, "Submit the job with --hold."},
        {kJob, "container=", Refused, "Use --container-image."},
        {"salloc", "no-shell immediate,I?", Refused, "Use sbatch, and then srun --jobid."},
        {kJob, "uid= gid= clusters,M= nodefile,F= bb= x11? reboot export-file= gpus-per-socket=", Refused,
         "drover has no equivalent."},
        {"srun", "multi-prog het-group= bcast? task-prolog= task-epilog= immediate,I?", Refused,
         "drover has no equivalent."},
        {"squeue", "jobs,j= user,users,u= me name,n= states,t= partition,p= account,A= nodelist,w= all,a",
         Applied, "Your login name selects the runs of your token. Other users are token names."},
        {"squeue", "format,o= Format,O= noheader,h long,l array,r start", Applied, ""},
        {"sacct",
         "jobs,j= user,u= allusers,a name= state,s= partition,r= accounts,A= starttime,S= endtime,E=",
         Applied, ""},
        {"sacct",
         "format,o= noheader,n parsable,p parsable2,P delimiter= brief,b allocations,X array helpformat,e",
         Applied, "Steps and earlier attempts have no rows. The job has the measurements."},
        {"sacct", "duplicates,D units= noconvert truncate,T", Ignored, "drover has no such setting."},
        {"squeue sacct scancel", "clusters,M=", Applied, "Only \"all\" and \"drover\"."},
        {"squeue sinfo", "sort,S=", Ignored, "The order is fixed."},
        {"squeue", "iterate,i= steps,s?", Refused, "Use `drover queue` or `drover top`."},
        {"scancel",
         "user,u= me name,jobname,n= state,t= partition,p= account,A= signal,s= batch,b full,f quiet,Q",
         Applied, "Signals need the capability alloc-exec."},
        {"sinfo",
         "format,o= Format,O= Node,N long,l summarize,s noheader,h partition,p= nodes,n= states,t= all,a "
         "list-reasons,R",
         Applied, "Needs node:read."},
        {"scontrol", "oneliner,o details,d all,a", Applied, "There are no further details to show."},
        {"sacctmgr", "noheader,n associations,s parsable2,P", Applied, ""},
        {kAll, "help,usage version,V", Applied, ""},
        {kAll, "verbose,v", Ignored, "There is nothing more to print."},
    });
    return kRows;
}

}  // namespace drover::cli::slurm
