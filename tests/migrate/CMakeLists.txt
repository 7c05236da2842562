# SPDX-License-Identifier: Apache-2.0
# Moves from a real Nomad.
