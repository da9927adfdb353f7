# Builds and starts the test suites; tests/README.md describes them. Included by the Makefile.
.PHONY: test lint unit integration sanitized-example faults fuzz fuzz-targets sanitize sanitize-all sanitize-threads mutants model proof \
        analyze coverage compat history soak screenshots bench scale test-vault test-mysql test-deploy test-debian13 test-cluster test-vm \
        test-oldest test-programs

SRC_UNIT   := $(wildcard tests/unit/test_*.c tests/sim/test_*.c)
UNIT_BIN   := $(patsubst %.c,$(BUILD)/%,$(SRC_UNIT))
$(BUILD)/libsupport.a: $(call obj,$(wildcard tests/unit/support*.c tests/sim/support*.c tests/fuzz/support*.c))
# Optimizing the tests' own code would take half of the build time. Those that include a source of the product are still optimized.
$(call obj,$(shell grep -L '^.include ".*\.c"' $(SRC_UNIT) </dev/null)): CFLAGS += -O0 -U_FORTIFY_SOURCE

# A unit test links what it uses from the three libraries; the daemons' own main.o is never among it.
$(UNIT_BIN): $(BUILD)/%: $(BUILD)/%.o $(BUILD)/libsupport.a $(BASE)/libagent.a $(BASE)/libctl.a $(BUILD)/libapp.a $(BASE)/libcommon.a
	$(call say,LD,$@)
	$(Q)$(CC) $(LDFLAGS) -o $@ $(filter %.o,$^) -Wl,--start-group $(filter %.a,$^) -Wl,--end-group $(call libs_of,$(PKGS_ALL) cmocka)

# The whole agent in a simulated world: these stand in for clock, loop and HTTP client.
including = $(patsubst %.c,$(BUILD)/%,$(shell grep -ls '"$(1)"' tests/sim/test_*.c tests/fuzz/fuzz_*.c </dev/null))
WORLD_BIN := $(call including,tests/sim/world.h)
$(WORLD_BIN): $(BUILD)/tests/sim/world.o $(BUILD)/tests/sim/world_vault.o
$(WORLD_BIN): LDFLAGS += -Wl,--wrap=store_new -Wl,--wrap=keypair_csr
$(BUILD)/tests/sim/test_proxy: LDFLAGS += -Wl,--wrap=proxy_new
$(BUILD)/tests/sim/test_logins: LDFLAGS += -Wl,--wrap=auth_file_read
RUNNER_BIN := $(call including,tests/sim/world_runner.h)
$(RUNNER_BIN): $(BUILD)/tests/sim/world_runner.o
$(RUNNER_BIN): LDFLAGS += $(patsubst %,-Wl$(,)--wrap=runner_%,attach drop run signal)
# Their clock moves when they move it: tests/unit/support_clock.h.
STEPPED_BIN := $(patsubst %,$(BUILD)/tests/unit/test_http_%,limits server transport)
$(STEPPED_BIN): LDFLAGS += $(patsubst %,-Wl$(,)--wrap=%,clock_boottime_usec clock_monotonic_usec timerfd_settime)
# These hold the clock, and the jitter, still.
$(BUILD)/tests/unit/test_auth: LDFLAGS += -Wl,--wrap=clock_boottime_usec
$(BUILD)/tests/unit/test_db_hosts: LDFLAGS += -Wl,--wrap=backoff_random
$(BUILD)/tests/unit/test_old_libcurl: LDFLAGS += -Wl,--wrap=curl_easy_setopt -Wl,--wrap=clock_boottime_usec
# Its system calls fail one by one.
$(BUILD)/tests/unit/test_fs_faults: LDFLAGS += $(patsubst %,-Wl$(,)--wrap=%,close fchmod fsync getrandom mkdirat openat renameat symlinkat write)

# A target is linked with libFuzzer where SAN says so; else with a main() that replays its corpus, and then it is a unit test.
FUZZ_BIN := $(patsubst %.c,$(BUILD)/%,$(wildcard tests/fuzz/fuzz_*.c))
fuzz-targets: $(FUZZ_BIN)
$(FUZZ_BIN): $(BUILD)/%: $(BUILD)/%.o $(if $(findstring fuzzer,$(SAN)),,$(BUILD)/tests/fuzz/replay.o) \
                $(BUILD)/libsupport.a $(BUILD)/libagent.a $(BUILD)/libapp.a $(BUILD)/libcommon.a
	$(call say,LD,$@)
	$(Q)$(CC) $(LDFLAGS) $(if $(findstring fuzzer,$(SAN)),-fsanitize=fuzzer) -o $@ $(filter %.o,$^) \
	        -Wl,--start-group $(filter %.a,$^) -Wl,--end-group $(call libs_of,$(PKGS_ALL) cmocka)

lint: deps
	$(Q)PYTHON=$(PYTHON) tests/lint/run.sh -std=gnu17 $(CPPFLAGS) -Icommon/client $(call cflags_of,$(PKGS_ALL) cmocka)
test-programs: $(UNIT_BIN) $(FUZZ_BIN)
# ONLY='unit/test_loop sim/%' selects programs.
unit: $(filter $(addprefix $(BUILD)/tests/,$(or $(ONLY),%)),$(UNIT_BIN) $(FUZZ_BIN))
	$(foreach name,$(ONLY),$(if $(filter $(BUILD)/tests/$(name),$^),,$(error there is no test program $(name))))
	$(Q)tests/tools/cmocka-all.sh $^
mutants:
	$(Q)tests/mutants/run.sh
model:
	$(Q)tests/model/run.sh
proof:
	$(Q)tests/proof/run.sh
analyze: deps
	$(Q)tests/analyze/run.sh
coverage: deps
	$(Q)tests/coverage/run.sh
integration: deps all sanitized-example
	$(Q)tests/integration/run.sh $(PYTEST_ARGS)
# What people copy is run under the sanitizers each time: the library and one program are soon compiled.
sanitized-example:
	$(Q)$(MAKE) --no-print-directory SAN=address,undefined BUILD=build/san build/san/docs/examples/minimal
faults: deps all sanitized-example
	$(Q)tests/integration/run.sh --faults '$(or $(FAULTS),all)' $(PYTEST_ARGS)
test:
	$(Q)tests/tools/deps.sh test
	$(Q)exec $(PYTHON) -B tests/tools/tiers.py test
fuzz: deps
	$(Q)tests/fuzz/run.sh
sanitize: deps
	$(Q)tests/sanitize/run.sh
sanitize-all: deps all
	$(Q)SANITIZE_ALL=1 tests/sanitize/run.sh
sanitize-threads: deps
	$(Q)tests/sanitize/threads.sh
compat: deps all
	$(Q)PYTHON=$(PYTHON) exec tests/compat/run.sh $(COMPAT_ARGS)
history: deps all
	$(Q)tests/history/run.sh history.py
# With a number of requests or rotations it is the one without faults.
soak: deps all
	$(Q)$(if $(SOAK_REQUESTS)$(SOAK_ROTATIONS),exec $(PYTHON) -B tests/history/soak.py,tests/history/run.sh day.py)
screenshots: deps all
	$(Q)SCREENSHOTS=docs tests/integration/run.sh -k test_axe_finds_nothing
bench: deps all
	$(Q)PYTHON=$(PYTHON) exec tests/bench/run.sh $(BENCH_ARGS)
scale: deps all $(BUILD)/tests/sim/test_fleet
	$(Q)exec $(PYTHON) -B tests/sim/scale.py $(BUILD)/tests/sim/test_fleet
# The tests marked `vault` or `mysql`, on the pinned builds unless VAULT or DB names another.
test-vault test-mysql:
	$(Q)tests/tools/real-server.sh $(@:test-%=%) $(PYTEST_ARGS)
test-deploy: deps all
	$(Q)tests/deploy/run.sh $(PYTEST_ARGS)
test-debian13: deps
	$(Q)DEBIAN13_ALL=1 tests/deploy/run.sh -k debian_13
test-cluster: deps all
	$(Q)tests/cluster/run.sh $(PYTEST_ARGS)
test-oldest: deps sanitized-example
	$(Q)tests/oldest/run.sh $(PYTEST_ARGS)
test-vm: deps
	$(Q)tests/vm/run.sh $(PYTEST_ARGS)
