/* tests/unit/agent/ctl/test_ctl_answers.c: what the command line makes of answers that are cut off, empty, no JSON or no HTTP. */
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/ctl/ctl.h"
#include "common/mem.h"
#include "tests/unit/support/support_command.h"
#include "tests/unit/support/support_wait.h"

/* Each on a socket of its own, where one answer is given: the commands, by that socket's path. */

static int status(struct world *w, const char *socket)
{
        (void)w;
        return ctl_status(socket, false, NULL);
}

static int explain(struct world *w, const char *socket)
{
        (void)w;
        return ctl_explain(socket, NULL, NULL, NULL);
}

static int health(struct world *w, const char *socket)
{
        (void)w;
        return ctl_health(socket, false);
}

static int strict_health(struct world *w, const char *socket)
{
        (void)w;
        return ctl_health(socket, true);
}

static int reload(struct world *w, const char *socket)
{
        (void)w;
        return ctl_reload(socket);
}

static int rotate(struct world *w, const char *socket)
{
        (void)w;
        return ctl_rotate(socket, NULL, true);
}

static int wait_once(struct world *w, const char *socket)
{
        (void)w;
        return ctl_wait(socket, "0", false, (char *[]){NULL});
}

static int get_field(struct world *w, const char *socket)
{
        (void)w;
        return ctl_get(socket, "db", "password");
}

static int watch(struct world *w, const char *socket)
{
        static char name[] = "db";

        (void)w;
        return ctl_watch(socket, (char *[]){name}, 1);
}

static int listen_at(const char *path)
{
        struct sockaddr_un addr = {.sun_family = AF_UNIX};
        int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

        snprintf(addr.sun_path, sizeof(addr.sun_path), "%s", path);
        assert_int_equal(bind(fd, (struct sockaddr *)&addr, sizeof(addr)), 0);
        assert_int_equal(listen(fd, 1), 0);
        return fd;
}

static void answer(struct world *w, int listener, const char *text)
{
        struct pollfd p = {.fd = listener, .events = POLLIN};
        cleanup_buf struct buf request = BUF_INIT;
        int fd;

        assert_int_equal(poll(&p, 1, GIVE_UP_SEC * 1000), 1);
        fd = accept(listener, NULL, NULL);
        assert_true(fd >= 0);
        client_receive(w, fd, &request, "\r\n\r\n");
        client_send(fd, text);
        close(fd);
}

#define HEAD(status, len) "HTTP/1.1 " status " Odd\r\nContent-Length: " len "\r\n\r\n"

static const struct {
        command_fn fn;
        const char *answer;
        int code;
        const char *out, *err; /* what stands on stdout; in what stands on stderr */
} cases[] = {
        {status, "", CTL_FAILED, "", "the response is truncated or is not HTTP"},
        {status, "SSH-2.0-OpenSSH\r\n\r\n", CTL_FAILED, "", "the response is truncated or is not HTTP"},
        {status, HEAD("200", "9") "{}", CTL_FAILED, "", "the response is truncated or is not HTTP"},
        {status, HEAD("200", "3") "{x}", CTL_FAILED, "", "the agent's response is not valid JSON: "},
        {status, HEAD("200", "0"), CTL_FAILED, "", "the agent returned HTTP status 200"},
        {status, HEAD("503", "4") "busy", CTL_FAILED, "", "the agent returned HTTP status 503"},
        {status, HEAD("403", "14") "{\"errors\":[7]}", CTL_FAILED, "", "leasekeeper: ?\n"},
        {explain, HEAD("200", "0"), CTL_FAILED, "", "the agent's response is not valid JSON: no body"},
        {explain, HEAD("200", "3") "{x}", CTL_FAILED, "", "the agent's response is not valid JSON: "},
        {health, HEAD("503", "0"), CTL_FAILED, "unknown\n", ""},
        {health, HEAD("503", "9") "{}", CTL_FAILED, "", "the response is truncated"},
        {health, HEAD("200", "49") "{\"status\":\"ok\",\"expiring\":[\"issuer\",\"secret_id\"]}", CTL_DONE, "ok\n", ""},
        {strict_health, HEAD("200", "49") "{\"status\":\"ok\",\"expiring\":[\"issuer\",\"secret_id\"]}", CTL_FAILED,
         "ok\n  expiring: issuer\n  expiring: secret_id\n", ""},
        /* An agent of 1.1.0 sends only the status and the reasons. */
        {strict_health, HEAD("200", "46") "{\"status\":\"ok\",\"reasons\":[\"restart required\"]}", CTL_DONE, "", ""},
        {strict_health, HEAD("200", "45") "{\"status\":\"degraded\",\"reasons\":[\"db: stale\"]}", CTL_FAILED,
         "degraded\n  db: stale\n", ""},
        {strict_health, HEAD("503", "34") "{\"status\":\"starting\",\"reasons\":[]}", CTL_FAILED, "starting\n", ""},
        {strict_health, HEAD("200", "2") "{}", CTL_FAILED, "", "HTTP status 200"},
        {strict_health, HEAD("429", "19") "{\"errors\":[\"busy\"]}", CTL_FAILED, "", "leasekeeper: busy\n"},
        {wait_once, HEAD("200", "17") "{\"unfinished\":[]}", CTL_DONE, "", ""},
        {wait_once, HEAD("200", "19") "{\"unfinished\":[{}]}", CTL_FAILED, "", "unfinished after 0:"},
        {wait_once, HEAD("200", "14") "{\"secrets\":[]}", CTL_FAILED, "", "does not list the unfinished changes"},
        {wait_once, HEAD("200", "3") "{x}", CTL_FAILED, "", "the agent returned HTTP status 200"},
        {wait_once, HEAD("200", "9") "{}", CTL_FAILED, "", "the response is truncated"},
        {rotate, HEAD("200", "14") "{\"secrets\":{}}", CTL_FAILED, "", "the agent returned HTTP status 200"},
        {get_field, HEAD("200", "0"), CTL_FAILED, "", "db has no field password; it has: \n"},
        {get_field, HEAD("200", "10") "{\"data\":7}", CTL_FAILED, "", "db has no field password; it has: \n"},
        {watch, HEAD("403", "21") "{\"errors\":[\"db: no\"]}", CTL_FAILED, "", "leasekeeper: db: no\n"},
        {reload, HEAD("200", "34") "{\"warnings\":[\"state_dir waits\",7]}", CTL_DONE,
         "configuration reloaded, with warnings:\n  state_dir waits\n", ""},
        {reload, HEAD("400", "41") "{\"findings\":[{\"text\":\"agent.hcl:3: no\"}]}", CTL_FAILED, "",
         "leasekeeper: agent.hcl:3: no\n"},
};

static void an_odd_answer_is_told_not_believed(void **state)
{
        struct world *w = *state;
        cleanup_free char *path = mem_printf("%s/odd.sock", w->folder);
        int listener = listen_at(path);

        for (size_t i = 0; i < array_len(cases); i++) {
                struct run r;

                begin(w, &r, cases[i].fn, path);
                answer(w, listener, cases[i].answer);
                finish(w, &r);
                if (r.code != cases[i].code || strcmp(buf_text(&r.text[0]), cases[i].out) != 0 ||
                    !strstr(buf_text(&r.text[1]), cases[i].err))
                        fail_msg("%s: code %d, '%s', '%s'", cases[i].answer, r.code, buf_text(&r.text[0]),
                                 buf_text(&r.text[1]));
                run_done(&r);
        }
        close(listener);
        unlink(path);
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test_setup_teardown(an_odd_answer_is_told_not_believed, world_new, world_free),
        };

        return cmocka_run_group_tests_name("ctl_answers", tests, NULL, NULL);
}
