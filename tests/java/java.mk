.PHONY: test-java
test-java: deps all
	$(Q)tests/java/run.sh $(PYTEST_ARGS)
