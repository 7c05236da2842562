# SPDX-License-Identifier: Apache-2.0
drover_room(NAME hcl DEPS base SUBS base_regex LIBS re2 PkgConfig::OPENSSL crypt
  SRCS
    ast.cpp
    collections.cpp
    convert.cpp
    diagnostic.cpp
    dynamic.cpp
    evaluate.cpp
    fold_case.cpp
    formatter.cpp
    functions.cpp
    functions_address.cpp
    functions_collection.cpp
    functions_crypto.cpp
    functions_encoding.cpp
    functions_file.cpp
    functions_format.cpp
    functions_number.cpp
    functions_set.cpp
    functions_string.cpp
    functions_time.cpp
    json_body.cpp
    json_parser.cpp
    native_body.cpp
    native_parser.cpp
    native_parser_body.cpp
    native_parser_expression.cpp
    native_parser_pieces.cpp
    native_parser_steps.cpp
    native_parser_template.cpp
    number.cpp
    operations.cpp
    parser.cpp
    scanner.cpp
    source_tokens.cpp
    unicode.cpp
    value.cpp
    yaml_decode.cpp
    yaml_encode.cpp
    yaml_text.cpp
)  # re2 plainly: its pkg-config adds -pthread, which the precompiled header lacks
drover_test(NAME hcl_golden LABEL golden DEPS hcl base
  SRCS
    ${CMAKE_SOURCE_DIR}/tests/support/golden.cpp
    golden_test.cpp
)
drover_test(NAME hcl TIMEOUT 300  # hostile input takes a minute with sanitizers, a second without
  SRCS convert_test.cpp diagnostic_test.cpp functions_test.cpp hostile_test.cpp number_test.cpp value_test.cpp formatter_test.cpp
  DEPS hcl base)
drover_fuzz(NAME hcl SRCS fuzz.cpp DEPS hcl base SEEDS ${CMAKE_SOURCE_DIR}/tests/fuzz/seeds/hcl)
drover_fuzz(NAME hcl_layout SRCS formatter_fuzz.cpp DEPS hcl base SEEDS ${CMAKE_SOURCE_DIR}/tests/fuzz/seeds/hcl)
