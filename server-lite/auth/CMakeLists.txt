# SPDX-License-Identifier: Apache-2.0
drover_server_module(SRCS home.cpp judge.cpp onlooker.cpp callers.cpp node_tokens.cpp login/proof.cpp login/claims.cpp login/oidc.cpp login/providers.cpp)
