# Leasekeeper. `make` builds, and `make help` lists the other targets.
CC      ?= cc
PREFIX  ?= /usr/local
SAN     ?=
WERROR  ?= -Werror
PYTHON  ?= /usr/bin/python3
VERSION := 0.3.0

VARIANT := $(if $(SAN),san,$(if $(findstring clang,$(CC)),clang,release))
BUILD   ?= build/$(VARIANT)

WARN  := -Wall -Wextra -Wshadow -Wstrict-prototypes -Wmissing-prototypes -Wcast-qual -Wwrite-strings -Wformat=2 \
         -Wimplicit-fallthrough -Wvla -Wundef $(WERROR)
# Branch protection by the processor has another name on each architecture, or none.
BRANCH := $(or $(if $(findstring x86_64,$(shell $(CC) -dumpmachine)),-fcf-protection),$(if $(findstring aarch64,$(shell $(CC) -dumpmachine)),-mbranch-protection=standard))
HARD  := -fstack-protector-strong -fstack-clash-protection $(BRANCH) -fPIE $(if $(SAN),,-U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=3)
OPT   ?= $(if $(SAN),-O1 -fno-omit-frame-pointer,-O2)
SANF  := $(if $(SAN),-fsanitize=$(SAN) -fno-sanitize-recover=all)
PKGS_COMMON := libevent libevent_pthreads libsystemd jansson openssl
PKGS_AGENT  := $(PKGS_COMMON) libcurl libpcre2-8
PKGS_APP    := $(PKGS_COMMON) mysqlclient
PKGS_ALL    := $(PKGS_AGENT) mysqlclient
CPPFLAGS += -I. -D_GNU_SOURCE -DLEASEKEEPER_VERSION='"$(VERSION)"'
CFLAGS   += -std=gnu17 -g $(OPT) $(WARN) $(HARD) $(SANF)
LDFLAGS  += -pie -Wl,-z,relro,-z,now,-z,noexecstack -Wl,--as-needed -pthread $(SANF)
# `make oracle` sets MYSQL_PREFIX and BASE: the client library comes from that prefix, and what does not use it from that build.
ifneq ($(origin MYSQL_PREFIX),command line)
MYSQL_PREFIX :=
endif
BASE := $(BUILD)
from_pkg  = $(shell pkg-config $(1) $(filter-out $(if $(MYSQL_PREFIX),mysqlclient),$(2)) 2>/dev/null)
if_oracle = $(and $(MYSQL_PREFIX),$(filter mysqlclient,$(1)),$(2))
cflags_of = $(call from_pkg,--cflags,$(1)) $(call if_oracle,$(1),-isystem $(MYSQL_PREFIX)/include/mysql -idirafter $(MYSQL_PREFIX)/include)
libs_of   = $(call from_pkg,--libs,$(1)) $(call if_oracle,$(1),$(BUILD)/libmysqlclient.so.* -Wl$(,)-rpath$(,)'$$ORIGIN:$$ORIGIN/../..')
, := ,
Q := $(if $(V),,@)
say = $(if $(V),,@printf '  %-5s %s\n' $(1) $(2))

below = $(sort $(shell find $(1) -name '$(2)' 2>/dev/null))
SRC_COMMON := $(call below,common,*.c)
SRC_CTL    := $(filter agent/ctl%,$(call below,agent,*.c))
SRC_AGENT  := $(filter-out agent/ctl%,$(call below,agent,*.c))
SRC_APP    := $(call below,app,*.c)
SRC_UNIT   := $(wildcard tests/unit/test_*.c tests/sim/test_*.c)
obj = $(patsubst %.c,$(BUILD)/%.o,$(1))
UNIT_BIN   := $(patsubst %.c,$(BUILD)/%,$(SRC_UNIT))
BIN        := $(BUILD)/leasekeeperd $(BUILD)/leasekeeper $(BUILD)/notesd
# The client library: what it is made of stands in one folder, and may be loaded into any program.
LIB        := $(BUILD)/libleasekeeper.so.0
SRC_LIB    := $(wildcard common/client/*.c) common/backoff.c

.PHONY: all binaries deps deps-demo lint unit mutants model integration faults sanitized-example browser test sanitize demo fuzz fuzz-targets bench scale history soak screenshots install uninstall deb test-deploy test-debian13 compat test-cluster test-vm map format clean \
        up down images base-image logs db-users db-query-logs vault-revoke rotate
.DEFAULT_GOAL := all
EXAMPLES   := $(patsubst %.c,$(BUILD)/%,$(wildcard docs/examples/*.c))
binaries: $(BIN) $(LIB) $(EXAMPLES)
all: binaries
	$(Q)mkdir -p build && $(foreach b,$(BIN),ln -sfn $(patsubst build/%,%,$(b)) build/$(notdir $(b)) &&) true

$(BUILD)/%.o: %.c
	$(call say,CC,$<)
	$(Q)mkdir -p $(@D) && $(CC) $(CPPFLAGS) $(call cflags_of,$(PKGS_ALL) $(if $(findstring tests/,$<),cmocka)) $(CFLAGS) -MMD -MP -c -o $@ $<

$(BUILD)/app/assets/assets.o: $(wildcard app/assets/*)
$(BUILD)/libcommon.a: $(call obj,$(SRC_COMMON))
$(BUILD)/libagent.a: $(call obj,$(filter-out agent/main.c,$(SRC_AGENT)))
$(BUILD)/libctl.a: $(call obj,$(filter-out agent/ctl/ctl_main.c,$(SRC_CTL)))
$(BUILD)/libapp.a: $(call obj,$(filter-out app/main.c,$(SRC_APP)))
$(BUILD)/libsupport.a: $(call obj,$(wildcard tests/unit/support*.c tests/sim/support*.c tests/fuzz/support*.c))
$(BUILD)/%.a:
	$(Q)mkdir -p $(@D) && rm -f $@ && ar rcs $@ $^

$(BUILD)/leasekeeperd: $(BUILD)/agent/main.o $(BUILD)/libagent.a $(BUILD)/libcommon.a
	$(call say,LD,$@)
	$(Q)$(CC) $(LDFLAGS) -o $@ $^ $(call libs_of,$(PKGS_AGENT))
$(BUILD)/leasekeeper: $(BUILD)/agent/ctl/ctl_main.o $(BUILD)/libctl.a $(BUILD)/libcommon.a
	$(call say,LD,$@)
	$(Q)$(CC) $(LDFLAGS) -o $@ $^ $(call libs_of,$(PKGS_COMMON))
$(BUILD)/notesd: $(BUILD)/app/main.o $(BUILD)/libapp.a $(BASE)/libcommon.a
	$(call say,LD,$@)
	$(Q)$(CC) $(LDFLAGS) -o $@ $^ $(call libs_of,$(PKGS_APP))

$(BUILD)/pic/%.o: %.c
	$(call say,CC,$<)
	$(Q)mkdir -p $(@D) && $(CC) $(CPPFLAGS) $(filter-out -fPIE,$(CFLAGS)) -fPIC -MMD -MP -c -o $@ $<
$(LIB): $(patsubst %.c,$(BUILD)/pic/%.o,$(SRC_LIB)) common/client/libleasekeeper.map
	$(call say,LD,$@)
	$(Q)$(CC) $(filter-out -pie,$(LDFLAGS)) -shared -Wl,-soname,$(notdir $@) -Wl,--no-undefined-version,--version-script=common/client/libleasekeeper.map \
	        -o $@ $(filter %.o,$^)

# As a stranger builds them: the public header, the shared library, C99.
$(EXAMPLES): $(BUILD)/%: %.c $(LIB) common/client/leasekeeper.h
	$(call say,CC,$<)
	$(Q)mkdir -p $(@D) && $(CC) -std=c99 -g -Wall -Wextra $(WERROR) $(SANF) -Icommon/client $(call cflags_of,mysqlclient) -o $@ $< $(LIB) \
	        -Wl,-rpath,'$$ORIGIN/../..' $(call libs_of,mysqlclient)

# notesd and the examples with Oracle's libmysqlclient, for BIN_DIR=build/oracle. ORACLE_TESTS names unit tests to build with it.
# Only the library is copied from the prefix, so that OpenSSL remains the system's.
.PHONY: oracle
oracle: all
	$(Q)[ '$(DB)' != mysql ] || tests/deps.sh demo
	$(Q)prefix=$$($(PYTHON) -B compose/local/programs.py mysql-prefix) && mkdir -p build/oracle && \
	library=$$(find "$$prefix"/lib* -maxdepth 2 -name 'libmysqlclient.so.[0-9][0-9]' | head -n 1) && \
	{ [ -n "$$library" ] || { echo "oracle: $$prefix has no libmysqlclient; install MySQL's development files" >&2; exit 1; }; } && \
	{ cmp -s "$$library" build/oracle/"$${library##*/}" || { rm -rf build/oracle/* && cp "$$library" build/oracle/; }; } && \
	ln -sf ../leasekeeperd ../leasekeeper build/oracle/ && \
	$(MAKE) --no-print-directory BUILD=build/oracle BASE=$(BUILD) MYSQL_PREFIX="$$prefix" \
	        $(patsubst $(BUILD)/%,build/oracle/%,$(BUILD)/notesd $(EXAMPLES)) $(ORACLE_TESTS:%=build/oracle/tests/unit/%)

# A unit test links what it uses from the three libraries; the daemons' own main.o is never among it.
$(UNIT_BIN): $(BUILD)/%: $(BUILD)/%.o $(BUILD)/libsupport.a $(BASE)/libagent.a $(BASE)/libctl.a $(BUILD)/libapp.a $(BASE)/libcommon.a
	$(call say,LD,$@)
	$(Q)$(CC) $(LDFLAGS) -o $@ $(filter %.o,$^) -Wl,--start-group $(filter %.a,$^) -Wl,--end-group $(call libs_of,$(PKGS_ALL) cmocka)

# The whole agent in a simulated world: these stand in for clock, loop and HTTP client.
including = $(patsubst %.c,$(BUILD)/%,$(shell grep -ls '"$(1)"' tests/sim/test_*.c tests/fuzz/fuzz_*.c </dev/null))
WORLD_BIN := $(call including,tests/sim/world.h)
$(WORLD_BIN): $(BUILD)/tests/sim/world.o $(BUILD)/tests/sim/world_vault.o
$(WORLD_BIN): LDFLAGS += -Wl,--wrap=store_new -Wl,--wrap=keypair_csr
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

deps:
	$(Q)tests/deps.sh
deps-demo:
	$(Q)tests/deps.sh demo
lint:
	$(Q)PYTHON=$(PYTHON) tests/lint/run.sh -std=gnu17 $(CPPFLAGS) -Icommon/client $(call cflags_of,$(PKGS_ALL) cmocka)
unit: $(UNIT_BIN) $(FUZZ_BIN)
	$(Q)tests/run-unit.sh $(UNIT_BIN) $(FUZZ_BIN)
mutants:
	$(Q)tests/run-mutants.sh
model:
	$(Q)tests/model/run.sh
.PHONY: proof analyze sanitize-all sanitize-threads
proof:
	$(Q)tests/proof/run.sh
analyze: deps
	$(Q)tests/analyze/run.sh
.PHONY: coverage
coverage: deps
	$(Q)tests/run-coverage.sh
integration: all sanitized-example
	$(Q)tests/run-integration.sh $(PYTEST_ARGS)
# What people copy is run under the sanitizers each time: the library and one program are soon compiled.
sanitized-example:
	$(Q)$(MAKE) --no-print-directory SAN=address,undefined BUILD=build/san build/san/docs/examples/minimal
faults: deps all sanitized-example
	$(Q)FAULTS='$(FAULTS)' tests/run-faults.sh $(PYTEST_ARGS)
test: deps
	$(Q)tests/run-all.sh
fuzz: deps
	$(Q)tests/run-fuzz.sh
sanitize: deps
	$(Q)tests/run-sanitize.sh
sanitize-all: deps all
	$(Q)SANITIZE_ALL=1 tests/run-sanitize.sh
sanitize-threads: deps
	$(Q)tests/run-threads.sh
compat: deps all
	$(Q)exec $(PYTHON) -B tests/compat/compat.py $(COMPAT_ARGS)
history: deps all
	$(Q)tests/history/run.sh history.py
# With a number of requests or rotations it is the one without faults.
soak: deps all
	$(Q)$(if $(SOAK_REQUESTS)$(SOAK_ROTATIONS),exec $(PYTHON) -B tests/soak.py,tests/history/run.sh day.py)
screenshots: deps all
	$(Q)SCREENSHOTS=docs tests/run-integration.sh -k test_axe_finds_nothing
bench: deps all
	$(Q)tests/bench/deps.sh && exec $(PYTHON) -B tests/bench/bench.py $(BENCH_ARGS)
scale: deps all $(BUILD)/tests/sim/test_fleet
	$(Q)exec $(PYTHON) -B tests/sim/scale.py $(BUILD)/tests/sim/test_fleet
demo: deps-demo
	$(Q)$(MAKE) --no-print-directory all
	$(Q)exec $(PYTHON) -B compose/local/demo.py
# Containers. The last four: against the demo or the stack, whichever is up.
up down images base-image logs db-users db-query-logs vault-revoke rotate:
	$(Q)exec $(PYTHON) -B compose/stack.py $@

# The container images are built without systemd/.
-include systemd/install.mk

# The tests marked `vault` or `mysql`, on the pinned builds unless VAULT or DB names another.
.PHONY: test-vault test-mysql help
test-vault test-mysql:
	$(Q)tests/run-real.sh $(@:test-%=%) $(PYTEST_ARGS)
test-deploy: deps all
	$(Q)tests/run-deploy.sh $(PYTEST_ARGS)
test-debian13: deps
	$(Q)DEBIAN13_ALL=1 tests/run-deploy.sh -k debian_13
test-cluster: deps all
	$(Q)tests/run-cluster.sh $(PYTEST_ARGS)
test-vm: deps
	$(Q)tests/run-vm.sh $(PYTEST_ARGS)

define HELP
Main targets
  all               build leasekeeperd, leasekeeper and notesd in build/ (the default)
  demo              run a secrets server, a database, the agent and the app locally (DEMO_SECONDS=60 ends it)
  test              run the linters, the unit tests and the integration tests
  install           install under PREFIX (/usr/local); uninstall removes the files again
  deb               build the Debian package
  deps              install the packages and tools that the build and the tests need
  clean             remove build/

Servers for demo, integration, faults, compat, test-cluster and bench (default: OpenBao and MariaDB)
  VAULT=vault|PATH  HashiCorp Vault: the pinned build (needs micromamba), or your program or prefix
  DB=mysql|PATH     Oracle MySQL: the pinned build (needs micromamba), or your mysqld or prefix
  BAO=PATH          your own OpenBao or Vault program

While the demo or the containers are running
  db-users          list the database users and their sessions
  db-query-logs     follow the database's query log
  rotate            replace all credentials now
  vault-revoke      revoke the database leases in Vault without telling the agent

Containers
  up, down          start or stop the Compose stack (down VOLUMES=1 deletes its data)
  images            build the images; base-image builds their base without a registry
  logs              follow the containers' logs

Parts of make test (PYTEST_ARGS='-k NAME' selects tests in any pytest suite)
  lint              check formatting and the project's rules; run shellcheck, clang-tidy, ruff and mypy
  unit              run the unit tests and simulations, and replay the fuzzing corpus
  integration       run the integration and browser tests

More tests (.ci/run runs test and the first four)
  sanitize          run the unit tests and a smoke set under ASan and UBSan; sanitize-all runs everything
  test-vault        test logins, leases, templates, policy and restarts on HashiCorp Vault
  test-mysql        test the app on MySQL, with MariaDB's and with Oracle's client library
  test-deploy       test the package under systemd, and the containers (needs root)
  test-cluster      test failover on three-node clusters
  test-debian13     run make test on Debian 13, in a container
  test-vm           test the package in a virtual machine
  compat            compare templates and configurations with bao agent, or with vault agent (VAULT=vault)
  faults            inject each numbered fault (FAULTS=17,18 selects some)
  history           check the clients' history for linearizability while faults are injected
  soak              simulate a day of leases in ten minutes and look for leaks
  fuzz              fuzz every parser (FUZZ_SECONDS, FUZZ_TARGETS)
  sanitize-threads  run the daemons under ThreadSanitizer
  mutants           check that the tests notice deliberately broken rules
  model             check the rotation protocol with Spin
  proof             prove the lease rules free of undefined behaviour with Frama-C
  analyze           run the static analyzers and valgrind
  coverage          measure line and branch coverage

Development
  oracle            build notesd and the examples with Oracle's libmysqlclient in build/oracle (DB=mysql|PATH)
  bench             run the benchmarks (BENCH_QUICK=1 for a trial run)
  scale             regenerate the figures of docs/SCALE.md
  screenshots       regenerate the screenshots in docs/
  format            format the C sources
  map               print the purpose of each header
  help              print this list
endef
help:
	$(info $(HELP))@:
format:
	clang-format -i $(call below,common agent app tests,*.c)
map:
	$(Q)awk 'FNR == 1 || (FNR == 2 && !done) { line = $$0; gsub("^/?[*]+ ?| ?[*]/$$| [*] ", "", line); done = FNR == 1 ? 0 : done; \
	        if (line ~ /^[a-z_\/]+\.h: /) { print line; done = 1 } }' $(call below,common agent app,*.h)
clean:
	rm -rf build
-include $(shell find $(BUILD) -name '*.d' 2>/dev/null)
