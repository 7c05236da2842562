# SPDX-License-Identifier: Apache-2.0
drover_room(NAME template DEPS base crypto SUBS base_regex LIBS nlohmann_json::nlohmann_json re2 PkgConfig::OPENSSL
  PkgConfig::YAML crypt
  SRCS
    budget.cpp
    certificate.cpp
    evaluate.cpp
    functions_builtin.cpp
    functions_consul.cpp
    functions_encoding.cpp
    functions_environment.cpp
    functions_map.cpp
    functions_nomad.cpp
    functions_number.cpp
    functions_sprig_list.cpp
    functions_sprig_path.cpp
    functions_sprig_secret.cpp
    functions_sprig_text.cpp
    functions_sprig_value.cpp
    functions_text.cpp
    functions_vault.cpp
    go_time.cpp
    json.cpp
    lexer.cpp
    literal.cpp
    maps.cpp
    parser.cpp
    print.cpp
    print_number.cpp
    records.cpp
    semver.cpp
    sockaddr.cpp
    spew.cpp
    sprig.cpp
    template.cpp
    text.cpp
    toml.cpp
    value.cpp
    yaml_emit.cpp
    yaml_parse.cpp
    yaml_scalar.cpp
)
drover_test(NAME template_golden LABEL golden DEPS template base
  SRCS
    ${CMAKE_SOURCE_DIR}/tests/support/golden.cpp
    golden_test.cpp
    reference_test.cpp
)
drover_test(NAME template SRCS hostile_test.cpp DEPS template base)
drover_fuzz(NAME template INPUT_KIB 16384 SRCS fuzz.cpp DEPS template base SEEDS ${CMAKE_SOURCE_DIR}/tests/fuzz/seeds/template)
