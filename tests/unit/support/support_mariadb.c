/* tests/unit/support/support_mariadb.c: a real MariaDB server of the test's own, in a scratch folder in memory. */
#include "tests/unit/support/support_mariadb.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>
#include <mysql.h>

#include "common/fs/fs.h"
#include "common/mem.h"
#include "tests/unit/support/support_wait.h"

#define NOBODY   65534
#define DATABASE "notes_test"
#define MARIADBD "/usr/sbin/mariadbd"
#define GALERA   "/usr/lib/galera/libgalera_smm.so"

struct mariadb {
        char folder[64];
        char *socket, *ca;
        char *version; /* "--version=...", NULL: its own */
        unsigned port, galera_port;
        int port_fd, galera_fd;
        pid_t pid;
        MYSQL *root;
        bool is_node; /* of a Galera cluster */
};

static struct mariadb *_Atomic paused; /* One server at a time is paused. */

/* Runs a program, as nobody where this is root: the server refuses to run as root. Output goes to a file in the folder. */
static pid_t start(const struct mariadb *m, const char *const *argv, int stdin_fd)
{
        pid_t parent = getpid(), pid = fork();
        char *log;
        int fd;

        if (pid != 0)
                return pid;
        /* Nothing is left behind, whatever ends the test. */
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        if (stdin_fd >= 0 && dup2(stdin_fd, 0) < 0)
                _exit(127);
        log = mem_printf("%s/log", m->folder);
        fd = open(log, O_WRONLY | O_CREAT | O_APPEND, 0644);
        if (fd < 0 || dup2(fd, 1) < 0 || dup2(fd, 2) < 0 || getppid() != parent)
                _exit(127);
        if (getuid() == 0 && (setgid(NOBODY) != 0 || setuid(NOBODY) != 0))
                _exit(127);
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        /* A server that starts removes the temporary tables that it finds: in /tmp, those of others too. */
        if (chdir(m->folder) != 0 || setenv("TMPDIR", m->folder, 1) != 0)
                _exit(127);
        execvp(argv[0], (char *const *)(uintptr_t)argv);
        _exit(127);
}

static int run_shell(const struct mariadb *m, const char *script, int stdin_fd)
{
        pid_t pid = start(m, (const char *const[]){"/bin/sh", "-euc", script, NULL}, stdin_fd);
        int status = -1;

        while (waitpid(pid, &status, 0) < 0 && errno == EINTR)
                ;
        return status;
}

/* Bound, but not listening: the server can bind it too, and the kernel gives it to nobody else until *ret_fd is closed. */
static unsigned reserve_port(int *ret_fd)
{
        struct sockaddr_in a = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
        socklen_t len = sizeof(a);
        int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

        assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)), 0);
        assert_int_equal(bind(fd, (struct sockaddr *)&a, sizeof(a)), 0);
        assert_int_equal(getsockname(fd, (struct sockaddr *)&a, &len), 0);
        *ret_fd = fd;
        return ntohs(a.sin_port);
}

static MYSQL *dial_root(const struct mariadb *m)
{
        MYSQL *root = mysql_init(NULL);

        if (mysql_real_connect(root, "localhost", "root", "", NULL, 0, m->socket, CLIENT_MULTI_STATEMENTS))
                return root;
        mysql_close(root);
        return NULL;
}

static void serve(struct mariadb *m)
{
        char *datadir cleanup_free = mem_printf("--datadir=%s/data", m->folder);
        char *socket_arg cleanup_free = mem_printf("--socket=%s", m->socket);
        char *port cleanup_free = mem_printf("--port=%u", m->port);
        char *options cleanup_free = mem_printf(
                "--wsrep-provider-options=pc.wait_prim=no;gmcast.listen_addr=tcp://127.0.0.1:%u", m->galera_port);
        const char *argv[32] = {MARIADBD,
                                "--no-defaults",
                                datadir,
                                socket_arg,
                                port,
                                "--bind-address=127.0.0.1,127.0.0.2",
                                "--skip-name-resolve",
                                "--innodb-buffer-pool-size=16M",
                                "--innodb-log-file-size=8M",
                                "--innodb-lock-wait-timeout=2",
                                "--connect-timeout=600", /* a stalled client must not be dropped during its login */
                                "--key-buffer-size=1M",
                                "--aria-pagecache-buffer-size=4M",
                                "--ssl-cert=../server.pem",
                                "--ssl-key=../server.key",
                                "--lc-messages-dir=/usr/share/mysql"};
        const char *const galera[] = {"--wsrep-on=ON",
                                      "--wsrep-provider=" GALERA,
                                      "--binlog-format=ROW",
                                      "--wsrep-new-cluster",
                                      "--wsrep-cluster-address=gcomm://",
                                      "--innodb-autoinc-lock-mode=2",
                                      options};
        uint64_t end = give_up_time();
        size_t n = 0;

        while (argv[n])
                n++;
        if (m->version)
                argv[n++] = m->version;
        if (!m->is_node)
                argv[n++] = "--skip-log-bin";
        for (size_t i = 0; m->is_node && i < array_len(galera); i++)
                argv[n++] = galera[i];
        m->pid = start(m, argv, -1);
        while (!(m->root = dial_root(m))) {
                if (has_given_up(end) || waitpid(m->pid, NULL, WNOHANG) != 0)
                        fail_msg("mariadbd does not start; see %s/log", m->folder);
                usleep(20000);
        }
}

static void create_certificates(const struct mariadb *m)
{
        const char *script =
                "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=test-ca "
                "-keyout ca.key -out ca.pem\n"
                "openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost "
                "-keyout server.key -out server.csr\n"
                "echo subjectAltName=DNS:localhost,IP:127.0.0.1 >server.ext\n"
                "openssl x509 -req -in server.csr -CA ca.pem -CAkey ca.key -CAcreateserial -days 2 "
                "-extfile server.ext -out server.pem\n";

        assert_int_equal(run_shell(m, script, -1), 0);
}

static void create_data(const struct mariadb *m)
{
        const char *script =
                "exec mariadb-install-db --no-defaults --datadir=\"$PWD/data\" --skip-test-db "
                "--auth-root-authentication-method=normal --innodb-log-file-size=8M --innodb-buffer-pool-size=16M";

        assert_int_equal(run_shell(m, script, -1), 0);
}

/* Creating a data directory takes seconds of CPU time, so the programs of one run share an archive of the first one. */
static void create_or_copy_data(const struct mariadb *m)
{
        const char *shared = getenv("UNIT_SHARED_DIR");
        cleanup_free char *path = shared ? mem_printf("%s/mariadb.tar", shared) : NULL;
        int fd, status;

        if (!path) {
                create_data(m);
                return;
        }
        fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
        assert_true(fd >= 0);
        assert_int_equal(flock(fd, LOCK_EX), 0);
        if (lseek(fd, 0, SEEK_END) > 0) {
                assert_int_equal(lseek(fd, 0, SEEK_SET), 0);
                status = run_shell(m, "exec tar -xf -", fd);
        } else {
                create_data(m);
                status = run_shell(m, "exec tar -cf - data >&0", fd);
        }
        close(fd);
        assert_int_equal(status, 0);
}

static void install(struct mariadb *m)
{
        char *schema = NULL;
        size_t len;

        create_certificates(m);
        create_or_copy_data(m);
        serve(m);
        assert_int_equal(fs_read_whole("app/schema.sql", 65536, &schema, &len), 0);
        mariadb_sql(m, "CREATE DATABASE " DATABASE "; USE " DATABASE "; %s", schema);
        mem_free(schema);
}

struct mariadb *mariadb_new(void)
{
        return mariadb_new_posing(NULL);
}

/* A container has only 64 MB there by default. */
static bool shm_has_room(void)
{
        struct statvfs fs;

        return access("/dev/shm", W_OK) == 0 && statvfs("/dev/shm", &fs) == 0 &&
               fs.f_bavail >= (1u << 30) / fs.f_frsize;
}

struct mariadb *mariadb_new_posing(const char *version)
{
        struct mariadb *m;
        char *path, *ca = NULL;
        size_t len;

        if (access(MARIADBD, X_OK) != 0) {
                print_message("skipped: there is no %s on this machine\n", MARIADBD);
                return NULL;
        }
        m = mem_new(sizeof(*m));
        m->version = version ? mem_printf("--version=%s", version) : NULL;
        snprintf(m->folder, sizeof(m->folder), "%s/leasekeeper-test.XXXXXX", shm_has_room() ? "/dev/shm" : "/tmp");
        assert_non_null(mkdtemp(m->folder));
        if (getuid() == 0)
                assert_int_equal(chown(m->folder, NOBODY, NOBODY), 0);
        m->socket = mem_printf("%s/sock", m->folder);
        m->port = reserve_port(&m->port_fd);
        m->galera_port = reserve_port(&m->galera_fd);
        install(m);
        if (version)
                assert_non_null(strstr(mysql_get_server_info(m->root), version));
        path = mem_printf("%s/ca.pem", m->folder);
        assert_int_equal(fs_read_whole(path, 65536, &ca, &len), 0);
        m->ca = ca;
        mem_free(path);
        return m;
}

/* The server first: a session that is closed before it rolls back, and what waited for it is committed before the crash. */
static void end(struct mariadb *m)
{
        if (paused == m)
                paused = NULL;
        if (m->pid > 0) {
                kill(m->pid, SIGKILL);
                while (waitpid(m->pid, NULL, 0) < 0 && errno == EINTR)
                        ;
                m->pid = 0;
        }
        if (m->root)
                mysql_close(m->root);
        m->root = NULL;
}

static int remove_one(const char *path, const struct stat *st, int type, struct FTW *ftw)
{
        (void)st;
        (void)type;
        (void)ftw;
        return remove(path);
}

struct mariadb *mariadb_free(struct mariadb *m)
{
        if (!m)
                return NULL;
        close(m->port_fd);
        close(m->galera_fd);
        end(m);
        nftw(m->folder, remove_one, 16, FTW_DEPTH | FTW_PHYS);
        mem_free(m->socket);
        mem_free(m->ca);
        mem_free(m->version);
        return mem_free(m);
}

const char *mariadb_socket(const struct mariadb *m)
{
        return m->socket;
}

unsigned mariadb_port(const struct mariadb *m)
{
        return m->port;
}

const char *mariadb_ca(const struct mariadb *m)
{
        return m->ca;
}

const char *mariadb_database(void)
{
        return DATABASE;
}

static MYSQL_RES *ask(struct mariadb *m, const char *sql, bool may_fail)
{
        MYSQL_RES *result;

        if (mysql_query(m->root, sql) != 0) {
                if (!may_fail)
                        fail_msg("%s: %s", sql, mysql_error(m->root));
                return NULL;
        }
        result = mysql_store_result(m->root);
        while (mysql_more_results(m->root)) {
                if (mysql_next_result(m->root) > 0)
                        fail_msg("%s: %s", sql, mysql_error(m->root));
                mysql_free_result(mysql_store_result(m->root));
        }
        return result;
}

__attribute__((format(printf, 1, 0))) static char *format(const char *fmt, va_list ap)
{
        char *text = NULL;

        assert_true(vasprintf(&text, fmt, ap) >= 0);
        return text;
}

void mariadb_sql(struct mariadb *m, const char *fmt, ...)
{
        va_list ap;
        char *sql;

        va_start(ap, fmt);
        sql = format(fmt, ap);
        va_end(ap);
        mysql_free_result(ask(m, sql, false));
        free(sql);
}

uint64_t mariadb_number(struct mariadb *m, const char *fmt, ...)
{
        va_list ap;
        char *sql;
        MYSQL_RES *result;
        MYSQL_ROW row;
        uint64_t value = 0;

        va_start(ap, fmt);
        sql = format(fmt, ap);
        va_end(ap);
        result = ask(m, sql, false);
        row = mysql_fetch_row(result);
        if (row && row[0])
                value = strtoull(row[0], NULL, 10);
        mysql_free_result(result);
        free(sql);
        return value;
}

void mariadb_add_user(struct mariadb *m, const char *name, const char *password)
{
        mariadb_sql(m,
                    "CREATE USER '%s'@'%%' IDENTIFIED BY '%s'; GRANT SELECT, INSERT ON " DATABASE ".notes TO '%s'@'%%'",
                    name, password, name);
}

void mariadb_kill_user(struct mariadb *m, const char *name)
{
        char *sql = mem_printf("KILL USER '%s'", name);

        mysql_free_result(ask(m, sql, true));
        mem_free(sql);
}

void mariadb_pause(struct mariadb *m)
{
        int status;

        /* A signal sent is none taken: the kernel says when the last of its threads stands still. */
        assert_int_equal(kill(m->pid, SIGSTOP), 0);
        assert_int_equal(waitpid(m->pid, &status, WUNTRACED), m->pid);
        assert_true(WIFSTOPPED(status));
        paused = m;
}

void mariadb_resume(struct mariadb *m)
{
        paused = NULL;
        kill(m->pid, SIGCONT);
}

bool mariadb_is_paused_peer(int fd)
{
        const struct mariadb *m = paused;
        union {
                struct sockaddr any;
                struct sockaddr_in in;
                struct sockaddr_un un;
        } peer = {.un = {0}};
        socklen_t len = sizeof(peer);

        if (!m || getpeername(fd, &peer.any, &len) < 0)
                return false;
        if (peer.any.sa_family == AF_UNIX)
                return strcmp(peer.un.sun_path, m->socket) == 0;
        return peer.any.sa_family == AF_INET && ntohs(peer.in.sin_port) == m->port;
}

void mariadb_hold_inserts(struct mariadb *m)
{
        mariadb_sql(m, "DO GET_LOCK('inserts', 3600); CREATE TRIGGER hold BEFORE INSERT ON notes FOR EACH ROW "
                       "SET @held = GET_LOCK('inserts', 3600) + RELEASE_LOCK('inserts')");
}

bool mariadb_holds_an_insert(void *mariadb)
{
        return mariadb_number(mariadb,
                              "SELECT COUNT(*) FROM information_schema.processlist WHERE state = 'User lock'") > 0;
}

void mariadb_release_inserts(struct mariadb *m)
{
        mariadb_sql(m, "DO RELEASE_LOCK('inserts')");
}

void mariadb_crash(struct mariadb *m)
{
        end(m);
}

void mariadb_restart(struct mariadb *m)
{
        serve(m);
        mariadb_sql(m, "USE " DATABASE);
}

bool mariadb_restart_without_cluster(struct mariadb *m)
{
        if (access(GALERA, R_OK) != 0) {
                print_message("skipped: there is no %s on this machine\n", GALERA);
                return false;
        }
        end(m);
        m->is_node = true;
        serve(m);
        mariadb_sql(m, "SET GLOBAL wsrep_cluster_address = 'gcomm://127.0.0.1:1'");
        return true;
}

struct mariadb *server;

int mariadb_set_up(void **state)
{
        (void)state;
        /* The client library would parse the system's CA bundle for every TCP connection. No test uses those CAs. */
        setenv("SSL_CERT_FILE", "/dev/null", 1);
        server = mariadb_new();
        if (server)
                mariadb_add_user(server, "app", "p");
        return 0;
}

int mariadb_tear_down(void **state)
{
        (void)state;
        server = mariadb_free(server);
        return 0;
}

/* What the test before cut off may still be at work: its insert would come after the table was emptied. */
static void wait_until_nobody_works(struct mariadb *m)
{
        uint64_t end = give_up_time();

        while (mariadb_number(m, "SELECT COUNT(*) FROM information_schema.processlist WHERE user = 'app'") > 0) {
                if (has_given_up(end))
                        fail_msg("the previous test still has a session");
                mariadb_kill_user(m, "app");
                usleep(2000);
        }
}

void mariadb_reset(struct mariadb *m)
{
        if (paused == m)
                mariadb_resume(m);
        if (m->pid == 0)
                mariadb_restart(m);
        mariadb_sql(m, "ROLLBACK; UNLOCK TABLES; DO RELEASE_LOCK('inserts'); "
                       "SET GLOBAL read_only = 0, GLOBAL max_allowed_packet = DEFAULT");
        wait_until_nobody_works(m);
        mariadb_sql(m, "DROP TRIGGER IF EXISTS hold; DROP TRIGGER IF EXISTS refuse; TRUNCATE notes");
}

int mariadb_fresh(void **state)
{
        (void)state;
        if (server)
                mariadb_reset(server);
        return 0;
}
