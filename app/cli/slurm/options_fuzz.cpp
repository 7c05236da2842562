// SPDX-License-Identifier: Apache-2.0
// Fuzzes batch scripts' directives and the lists, counts and patterns in them.
#include "base/file_pattern.h"
#include "base/number_list.h"
#include "cli/slurm/columns.h"
#include "cli/slurm/job_shape.h"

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
    return 0;
}
