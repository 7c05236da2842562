# SPDX-License-Identifier: Apache-2.0
drover_server_module(SRCS client_updates.cpp turns.cpp rejections.cpp batch_queue.cpp plan_check.cpp eval_broker.cpp blocked_evals.cpp)
