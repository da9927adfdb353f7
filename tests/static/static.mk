.PHONY: test-static static-quick
test-static: deps
	$(Q)$(MAKE) --no-print-directory static ARCH=amd64
	$(Q)tests/static/run.sh $(PYTEST_ARGS)

# notesd and the examples have no static build, so the tests take them from the normal one.
static-quick: deps all sanitized-example
	$(Q)$(MAKE) --no-print-directory static ARCH=amd64
	$(Q)rm -rf build/static/bin && mkdir build/static/bin && ln -sr build/static/amd64/leasekeeperd build/static/amd64/leasekeeper \
	        $(BUILD)/notesd $(BUILD)/docs $(LIB) build/static/bin/
	$(Q)BIN_DIR=$(CURDIR)/build/static/bin tests/integration/run.sh -m quick $(PYTEST_ARGS)
