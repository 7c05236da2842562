// SPDX-License-Identifier: Apache-2.0
// Fuzzes batch scripts' directives and the lists, counts and patterns in them, and what tasks send to srun.
#include "base/file_pattern.h"
#include "base/number_list.h"
#include "base/sys/session_link.h"
#include "cli/slurm/columns.h"
#include "cli/slurm/job_shape.h"
#include "cli/slurm/pmi_server.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace drover;
    using namespace drover::cli::slurm;
    const std::string text(data, data + size);
    if (Options options("sbatch"); options.parse_directives("#SBATCH " + text))
        if (const auto counts = read_counts(options)) static_cast<void>(shape_job(*counts, {}));
    if (const auto numbers = parse_number_list(text))
        DROVER_ASSERT(parse_number_list(format_number_list(*numbers)) == numbers);
    static_cast<void>(expand_host_list(text));
    static_cast<void>(parse_columns(text));
    static_cast<void>(expand_file_pattern(text, {{'j', "7"}}));
    static_cast<void>(parse_slurm_date(text, Tense::Future));
    PmiServer pmi({2, 1});
    for (const uint32_t rank : {0U, 1U, 2U}) static_cast<void>(pmi.receive(rank, text));
    init::SessionLink link;
    link.send(init::SessionFrame::Type::Output, "x");
    for (const auto& frame : link.receive(text)) link.confirm(frame);
    return 0;
}
