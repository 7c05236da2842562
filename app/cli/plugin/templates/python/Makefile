# SPDX-License-Identifier: Apache-2.0
DROVER ?= drover
PYTHON ?= /usr/bin/python3
# The directory that contains proto/plugin/*.proto.
PROTO_PATH ?= $(dir $(realpath $(shell command -v $(DROVER))))../share/drover
PLUGIN := drover-driver-@NAME@

build/$(PLUGIN): $(wildcard *.py) Makefile
	@test -d "$(PROTO_PATH)/proto/plugin" || { echo "No protocol files in $(PROTO_PATH): set DROVER or PROTO_PATH"; exit 1; }
	rm -rf build/app && mkdir -p build/app
	protoc --proto_path="$(PROTO_PATH)" --python_out=build/app "$(PROTO_PATH)"/proto/plugin/*.proto
	touch build/app/proto/__init__.py build/app/proto/plugin/__init__.py
	cp *.py build/app
	$(PYTHON) -m zipapp build/app --main plugin_main:main --python "$(PYTHON) -I" --output $@

check: build/$(PLUGIN)
	$(DROVER) plugin check -config check.hcl $<

release: build/$(PLUGIN)
	cd build && sha256sum $(PLUGIN) > $(PLUGIN).sha256 && cat $(PLUGIN).sha256

.PHONY: check release
.DELETE_ON_ERROR:
