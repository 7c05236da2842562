// SPDX-License-Identifier: Apache-2.0
// The names of Slurm's fields. A query may ask for any of them, and gets no value for those that drover
// lacks.
#pragma once
#include <string_view>

namespace drover::cli::slurm {

// All of sacct's, separated by spaces.
inline constexpr std::string_view kAccountingFieldNames =
    "Account AdminComment AllocCPUS AllocNodes AllocTRES AssocID AveCPU AveCPUFreq AveDiskRead "
    "AveDiskWrite AvePages AveRSS AveVMSize BlockID Cluster Comment Constraints ConsumedEnergy "
    "ConsumedEnergyRaw Container CPUTime CPUTimeRAW DBIndex DerivedExitCode Elapsed ElapsedRaw Eligible "
    "End ExitCode Flags GID Group JobID JobIDRaw JobName Layout MaxDiskRead MaxDiskReadNode "
    "MaxDiskReadTask MaxDiskWrite MaxDiskWriteNode MaxDiskWriteTask MaxPages MaxPagesNode MaxPagesTask "
    "MaxRSS MaxRSSNode MaxRSSTask MaxVMSize MaxVMSizeNode MaxVMSizeTask McsLabel MinCPU MinCPUNode "
    "MinCPUTask NCPUS NNodes NodeList NTasks Partition Priority QOS QOSRAW Reason ReqCPUFreq "
    "ReqCPUFreqGov ReqCPUFreqMax ReqCPUFreqMin ReqCPUS ReqMem ReqNodes ReqTRES Reservation ReservationId "
    "Reserved ResvCPU ResvCPURAW Start State Submit SubmitLine Suspended SystemComment SystemCPU "
    "Timelimit TimelimitRaw TotalCPU TRESUsageInAve TRESUsageInMax TRESUsageInMaxNode TRESUsageInMaxTask "
    "TRESUsageInMin TRESUsageInMinNode TRESUsageInMinTask TRESUsageInTot TRESUsageOutAve TRESUsageOutMax "
    "TRESUsageOutMaxNode TRESUsageOutMaxTask TRESUsageOutMin TRESUsageOutMinNode TRESUsageOutMinTask "
    "TRESUsageOutTot UID User UserCPU WCKey WCKeyID WorkDir";

// Those of squeue --Format that neither sacct nor drover has.
inline constexpr std::string_view kOtherQueueFieldNames =
    "AccrueTime admin_comment AllocSID BatchFlag BoardsPerNode BurstBuffer BurstBufferState "
    "ClusterFeature Contiguous Cores CoreSpec CPUFreq cpus-per-task cpus-per-tres Deadline DelayBoot "
    "EligibleTime Feature GroupID GroupName HetJobID HetJobIDSet HetJobOffset LastSchedEval "
    "Licenses MaxCPUs MaxNodes mem-per-tres MinCpus MinTime MinTmpDisk Network Nice NTPerBoard NTPerCore "
    "NTPerNode NTPerSocket NumTasks Origin OriginRaw OverSubscribe PendingTime PreemptTime Prefer Profile "
    "Reboot ReqSwitch Requeue ResizeTime ResvPort SchedNodes SCT SelectJobInfo SiblingsActive "
    "SiblingsActiveRaw SiblingsViable SiblingsViableRaw Sockets SPerBoard STDIN StepID StepName StepState "
    "Threads tres-bind tres-freq tres-per-job tres-per-socket tres-per-step tres-per-task UserID "
    "Wait4Switch";

// The letters of squeue --format that drover lacks, each with its heading.
inline constexpr std::string_view kOtherQueueLetters =
    "c=MIN_CPUS d=MIN_TMP_DISK f=FEATURES g=GROUP G=GROUP h=OVER_SUBSCRIBE "
    "H=SOCKETS_PER_NODE I=CORES_PER_SOCKET J=THREADS_PER_CORE n=REQ_NODES O=CONTIGUOUS q=QOS "
    "s=SELECT_JOBINFO U=UID v=RESERVATION w=WCKEY W=LICENSES x=EXC_NODES X=CORE_SPEC y=NICE Y=SCHEDNODES "
    "z=S:C:T";

}  // namespace drover::cli::slurm
