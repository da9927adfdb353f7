# Link options of unit tests that replace a clock or a system call.
unit_wrap = $(patsubst %,-Wl$(,)--wrap=%,$(1))

# The database threads run on a simulated clock; see thread_clock.h.
THREAD_CLOCK_BIN := $(patsubst %,$(BUILD)/tests/unit/test_%,db_hosts db_pool notes)
$(THREAD_CLOCK_BIN): $(BUILD)/tests/unit/thread_clock.o
$(THREAD_CLOCK_BIN): LDFLAGS += $(call unit_wrap,clock_boottime_usec clock_monotonic_usec timerfd_settime thread_new thread_join \
                pthread_cond_wait pthread_cond_timedwait pthread_cond_signal pthread_clockjoin_np backoff_random)

# The example includes the library's header by its installed name.
$(BUILD)/tests/unit/test_minimal.o: CPPFLAGS += -Icommon/client

# The test moves the clock of `leasekeeper exec`.
$(BUILD)/tests/unit/test_ctl_exec: LDFLAGS += $(call unit_wrap,clock_boottime_usec poll)

# These use the stepped clock of support_clock.h.
$(patsubst %,$(BUILD)/tests/unit/test_%,file_watch http_health http_notes http_page rotation sdnotify): \
                LDFLAGS += $(call unit_wrap,clock_boottime_usec clock_monotonic_usec timerfd_settime)
# In these, world_turn() also moves that clock, so a silent client is not evicted or timed out because the machine is slow.
$(patsubst %,$(BUILD)/tests/unit/test_%,output_rights output_socket socket_port socket_vault socket_watch): \
                LDFLAGS += $(call unit_wrap,clock_boottime_usec clock_monotonic_usec timerfd_settime turn_for loop_free)

# These fill a connection's buffers. See support_send_buffer.c, and __wrap_ioctl() in support_http.c.
$(patsubst %,$(BUILD)/tests/unit/test_%,http_limits http_server http_transport socket_watch): LDFLAGS += $(call unit_wrap,accept4)
$(patsubst %,$(BUILD)/tests/unit/test_http_%,limits server transport): LDFLAGS += $(call unit_wrap,ioctl)

# Each of these explains its replacement where it defines it.
$(BUILD)/tests/unit/test_unit_credentials: LDFLAGS += $(call unit_wrap,poll)
$(BUILD)/tests/unit/test_db_conn: LDFLAGS += $(call unit_wrap,mysql_options)
$(BUILD)/tests/unit/test_http_client_trust: LDFLAGS += $(call unit_wrap,curl_easy_setopt)
$(BUILD)/tests/unit/test_keymaker: LDFLAGS += $(call unit_wrap,keypair_new)
$(BUILD)/tests/unit/test_manager: LDFLAGS += $(call unit_wrap,sd_bus_set_method_call_timeout)
$(BUILD)/tests/unit/test_runner: LDFLAGS += $(call unit_wrap,loop_timer_in)
$(BUILD)/tests/unit/test_sockdiag: LDFLAGS += $(call unit_wrap,sendto)
$(BUILD)/tests/unit/test_socket_report: LDFLAGS += $(call unit_wrap,clock_monotonic_usec)
