# The static build of the agent and its client, and the tarball and RPM that are made from it. Included by the Makefile.
.PHONY: static rpm
ARCH ?= $(if $(filter aarch64,$(shell uname -m)),arm64,amd64)
STATIC_CPU   = $(or $(if $(filter amd64,$(ARCH)),x86_64),$(if $(filter arm64,$(ARCH)),aarch64),$(error ARCH is "$(ARCH)"; use amd64 or arm64))
STATIC_TOOLS = $(STATIC_CPU)-linux-gnu
STATIC_DIR  := build/static/$(ARCH)
STATIC_LIBS := build/static/libraries/$(ARCH)
STATIC_ROOT := $(CURDIR)/$(STATIC_LIBS)/root
STATIC_LIB_DIR = $(STATIC_ROOT)/usr/lib/$(STATIC_TOOLS)
STATIC_NAME := leasekeeper-$(VERSION)-linux-$(ARCH)
# A cross compiler searches its own directories before those of --sysroot, so these are named too.
STATIC_CC = $(STATIC_TOOLS)-gcc --sysroot=$(STATIC_ROOT) -B$(STATIC_LIB_DIR) -L$(STATIC_LIB_DIR) \
        -isystem $(STATIC_ROOT)/usr/include/$(STATIC_TOOLS) -isystem $(STATIC_ROOT)/usr/include
STATIC_PACKAGES = gcc libc6-dev pkg-config dpkg-dev debian-archive-keyring meson gperf python3-jinja2 \
        $(if $(filter $(STATIC_CPU),$(shell uname -m)),,gcc-$(subst _,-,$(STATIC_TOOLS)))

# $(MAKE) $(call static_stage,DIR,PREFIX) builds the static programs and installs them below DIR. The manual keeps its paths
# below /usr, which install.sh adapts.
static_stage = --no-print-directory $(ALL_CORES) static-stage IS_STATIC=1 BUILD=$(STATIC_DIR)/obj CC='$(STATIC_CC)' SAN= OPT='-O2 -g1' \
        DESTDIR=$(1) PREFIX=$(2) UNIT_DIR=$(2)/lib/systemd/system SYSCONF_DIR=/etc DOC_PATHS=

$(STATIC_LIBS)/versions: systemd/static/libraries.sh
	$(Q)systemd/apt-install.sh $(STATIC_PACKAGES)
	$(Q)rm -rf $(STATIC_DIR)/obj
	$(Q)systemd/static/libraries.sh $(ARCH) $(STATIC_TOOLS) $(STATIC_LIBS) '$(STATIC_CC)'

static: $(STATIC_LIBS)/versions
	$(Q)rm -rf $(STATIC_DIR)/stage $(STATIC_DIR)/*.tar.gz
	@echo 'static: compiling the agent and its client ($(ARCH)), which can take minutes'
	$(Q)umask 022 && $(MAKE) $(if $(V),,-s) $(call static_stage,$(STATIC_DIR)/stage,/usr/local)
	$(Q)cd $(STATIC_DIR) && mv stage/usr/local stage/$(STATIC_NAME) && \
	install -m 0755 stage/$(STATIC_NAME)/sbin/leasekeeperd stage/$(STATIC_NAME)/bin/leasekeeper . && \
	install -m 0755 $(CURDIR)/systemd/static/install.sh stage/$(STATIC_NAME)/ && \
	install -m 0644 $(addprefix $(CURDIR)/systemd/static/,services.sh restart.sh reload.sh) stage/$(STATIC_NAME)/ && \
	tar -czf stage/tarball -C stage --owner=0 --group=0 --numeric-owner --sort=name $(STATIC_NAME) && \
	mv stage/tarball $(STATIC_NAME).tar.gz && rm -r stage
	@echo $(STATIC_DIR)/$(STATIC_NAME).tar.gz

rpm: static
	$(Q)systemd/apt-install.sh rpm
	$(Q)rm -rf $(STATIC_DIR)/rpm $(STATIC_DIR)/*.rpm
	@echo 'rpm: building the package ($(ARCH))'
	$(Q)umask 022 && $(MAKE) $(if $(V),,-s) $(call static_stage,$(STATIC_DIR)/rpm/stage,/usr)
	$(Q)rpmbuild -bb --quiet --target $(STATIC_CPU)-linux -D '_topdir $(CURDIR)/$(STATIC_DIR)/rpm' -D '_rpmdir $(CURDIR)/$(STATIC_DIR)' \
	        -D '_dbpath %{_topdir}/db' -D '_sourcedir $(CURDIR)/systemd/static' -D 'leasekeeper_version $(VERSION)' \
	        systemd/static/leasekeeper-agent.spec
	$(Q)rm -r $(STATIC_DIR)/rpm && ls $(STATIC_DIR)/*.rpm

ifdef IS_STATIC
CPPFLAGS += -DSTANDALONE=1
LDFLAGS  := $(filter-out -pie,$(LDFLAGS)) -static-pie -Wl,--gc-sections,-Map=%.map
PKG_CFLAGS :=
libs_of = $(if $(filter libcurl,$(1)),-lcurl) -lsystemd -lcap -levent_pthreads -levent_core -ljansson -lssl -lcrypto
# The programs are linked again after a library has been replaced, which licenses/README offers.
$(BUILD)/leasekeeperd $(BUILD)/leasekeeper: .EXTRA_PREREQS := $(wildcard $(STATIC_LIB_DIR)/*.a)

static-stage: install-agent
	$(STATIC_TOOLS)-strip $(DESTDIR)$(PREFIX)/sbin/leasekeeperd $(DESTDIR)$(PREFIX)/bin/leasekeeper
	install -D -m 0644 -t $(DESTDIR)$(DOC_DIR)/licenses LICENSE $(STATIC_LIBS)/licenses/*
	sed -e 's/@version@/$(VERSION)/; s/@arch@/$(ARCH)/; s/@triplet@/$(STATIC_TOOLS)/' -e '/^@libraries@$$/{r $(STATIC_LIBS)/versions' -e 'd}' \
	        systemd/static/licenses.in >$(DESTDIR)$(DOC_DIR)/licenses/README
endif
