# SPDX-License-Identifier: Apache-2.0
# What needs more than one room.
drover_python_test(NAME module_dependencies LABEL style SCRIPT ../tools/dependencies_test.py)
foreach(kind support server conformance sim fuzz e2e host portability released launcher)
  add_subdirectory(${kind})
endforeach()
# These build outside e2e/, where the previous release's tests look for their programs.
foreach(subject restart cluster csi matrix gpu ui discovery telemetry interop compat frameworks isolation lxc migrate slurm
    smoke limits)
  add_subdirectory(e2e/${subject} ${subject})
endforeach()
