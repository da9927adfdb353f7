.PHONY: test-nomad
test-nomad: all
	$(Q)tests/nomad/run.sh $(PYTEST_ARGS)
