.PHONY: test-kubernetes
test-kubernetes: all
	$(Q)tests/kubernetes/run.sh $(PYTEST_ARGS)
