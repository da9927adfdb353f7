.PHONY: test-pools
test-pools: deps all
	$(Q)tests/pools/run.sh $(PYTEST_ARGS)
