.PHONY: test-go
test-go: deps all
	$(Q)tests/go/run.sh $(PYTEST_ARGS)
