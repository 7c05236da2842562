// SPDX-License-Identifier: Apache-2.0
module drover.test/history

go 1.27

require github.com/anishathalye/porcupine v1.3.1
