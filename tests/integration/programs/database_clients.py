"""Runs the database clients of the table in docs/RECIPES.md, each with its row and the code of its section.

This file adds only what the manual leaves to the reader: addresses on loopback, and a request that asks the database for its user.
"""

import contextlib
import http.client
import os
import re
import socket
import struct
from pathlib import Path

from daemons import Agent, ask, bin_dir
from manual import replace_all
from recipes import section
from servers import free_port

MYSQL_USER = "SELECT SUBSTRING_INDEX(CURRENT_USER(), '@', 1) AS name"


def is_listening(port):
    with contextlib.suppress(ConnectionError), socket.create_connection(("127.0.0.1", port)):
        return True
    return False


class Client:
    """A program and its agent, each under a user ID of its own. `hcl` goes into the block of the secret "db".

    A subclass has launch(), which starts the program, and request(), which returns the user that the database reported.
    """

    def __init__(self, programs, pool, hcl):
        self.programs, self.pool, self.ids, self.port = programs, pool, programs.ids, free_port()
        self.home = programs.directory("home", self.ids.app)
        self.start_agent(hcl)
        self.process = self.launch()
        self.process.wait_for("the program to listen", lambda: is_listening(self.port), 180)

    def start_agent(self, hcl):
        pool, privileged = self.pool, self.pool.agent
        self.agent = pool.agent = Agent(privileged.scratch, privileged.address, privileged.ca_file, login=privileged.login,
                                        user=self.ids.agent, groups=[self.ids.app_group])
        config = f"""
            listener "unix" {{
              address = "{self.agent.socket}"
              socket_mode = "0660"
              socket_group = "{self.ids.app_group}"
            }}
            secret "db" {{
              path = "{pool.path}"
              mint_burst = 100
              {self.adapt(hcl)}
            }}
            {self.other_blocks()}"""
        config = re.sub(r'group = "[\w-]+"', f'group = "{self.ids.app_group}"', config)
        config = re.sub(r'user = "[\w-]+"', f'user = "{self.ids.app}"', config)
        self.agent.configure(config).start()

    def other_blocks(self):
        return ""

    def replacements(self):
        return {"/run/leasekeeper/out": self.agent.out, "db.example": self.pool.host, "notes": self.pool.database,
                "5432" if self.pool.is_postgresql else "3306": self.pool.port}

    def adapt(self, text):
        return replace_all(text, self.replacements())

    def write(self, name, text):
        path = self.home / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(text)
        self.ids.give(path.parent, self.ids.app, 0o755)
        self.ids.give(path, self.ids.app, 0o644)
        return path

    def start_command(self, name, command, directory, **env):
        """Start a shell command of the manual, with `directory` first in PATH."""
        client = self.agent.scratch.program(os.path.join(bin_dir(), "leasekeeper"), self.ids.app)
        env |= {"PATH": f"{directory}:{os.path.dirname(client)}:/usr/bin:/bin", "LEASEKEEPER_SOCKET": self.agent.socket}
        return self.programs.start(name, ["sh", "-c", f"cd {self.home} && exec {command}"], self.ids.app, env=env)

    def get(self, path):
        response = ask(http.client.HTTPConnection("127.0.0.1", self.port, timeout=30), "GET", path)
        assert response.status == 200, response.text
        return response.text


def fastcgi(port, variables):
    """Send one request, and return the response's header and body."""
    def record(kind, content=b""):
        return struct.pack(">BBHHxx", 1, kind, 1, len(content)) + content

    begin, parameters, stdin, stdout, responder = 1, 4, 5, 6, 1
    pairs = b"".join(struct.pack(">II", len(name) | 1 << 31, len(value) | 1 << 31) + (name + value).encode()
                     for name, value in variables.items())
    output = b""
    with socket.create_connection(("127.0.0.1", port), timeout=60) as connection, connection.makefile("rb") as response:
        connection.sendall(record(begin, struct.pack(">H6x", responder)) + record(parameters, pairs)
                           + record(parameters) + record(stdin))
        while header := response.read(8):
            kind, length, padding = struct.unpack(">xBxxHBx", header)
            content = response.read(length + padding)[:length]
            output += content if kind == stdout else b""
    header, _, body = output.decode().partition("\r\n\r\n")
    return header, body


class Php(Client):
    """PHP-FPM with two workers that live as long as the test, and with PHP's default cache of resolved paths."""

    def launch(self):
        prefix = self.programs.prefix("php")
        (fpm,), (extensions,) = prefix.glob("usr/sbin/php-fpm*"), prefix.glob("usr/lib/php/2*")
        config = self.write("fpm.conf", f"[global]\nerror_log = {self.home}/fpm.log\n"
                                        f"[www]\nlisten = 127.0.0.1:{self.port}\npm = static\npm.max_children = 2\n"
                                        "catch_workers_output = yes\n")
        # Without these functions, and without the extension curl, a script can connect only to the database.
        settings = [f"extension_dir={extensions}", "zend_extension=opcache", "allow_url_fopen=0", "log_errors=1",
                    "disable_functions=mail,fsockopen,pfsockopen,stream_socket_client,gethostbyname",
                    *(f"extension={name}" for name in ("ctype", "mysqlnd", "mysqli", "pdo", "pdo_mysql"))]
        self.write_scripts()
        return self.programs.start("php-fpm", [fpm, "--nodaemonize", "--force-stderr", "--no-php-ini", "--fpm-config", config,
                                               *(f"-d{setting}" for setting in settings)], self.ids.app)

    def run_script(self, name):
        header, body = fastcgi(self.port, {"SCRIPT_FILENAME": str(self.home / name), "REQUEST_METHOD": "GET", "REQUEST_URI": "/",
                                           "SERVER_PROTOCOL": "HTTP/1.1", "HTTP_HOST": "127.0.0.1"})
        assert "Status:" not in header, f"{header.splitlines()[0]}: {body[-300:]}"
        return body

    def request(self):
        body = self.run_script("index.php")
        assert re.fullmatch(r"v_\w+", body), body[:300]
        return body


class Pdo(Php):
    def write_scripts(self):
        (code,) = section("PHP")
        self.write("index.php", f'<?php\n{self.adapt(code)}echo $db->query("{MYSQL_USER}")->fetchColumn();')


class WordPress(Php):
    """The front page of a new site, whose theme prints the user if the first post could be read."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        assert self.run_script("setup.php").endswith("installed")

    def write_scripts(self):
        (code,) = section("WordPress")
        self.write("wp-config.php", f"""<?php
            {self.adapt(code)}
            define('DB_HOST', '{self.pool.host}:{self.pool.port}');
            define('DB_NAME', '{self.pool.database}');
            define('ABSPATH', '{self.programs.prefix("wordpress")}/usr/share/wordpress/');
            define('WP_CONTENT_DIR', __DIR__);
            define('WP_HOME', 'http://127.0.0.1');
            define('WP_SITEURL', WP_HOME);
            define('WP_DEFAULT_THEME', 'user');
            define('DISABLE_WP_CRON', true);
            define('AUTOMATIC_UPDATER_DISABLED', true);
            define('WP_HTTP_BLOCK_EXTERNAL', true);
            $table_prefix = 'wp_';
            require ABSPATH . 'wp-settings.php';""")
        self.write("mu-plugins/offline.php", """<?php
            add_filter('pre_http_request', fn() => new WP_Error('offline', 'The test allows no requests.'));
            add_filter('pre_wp_mail', '__return_false');""")
        self.write("themes/index.php", "")
        self.write("themes/user/style.css", "/* Theme Name: user */")
        self.write("themes/user/index.php", f'<?php echo have_posts() ? $wpdb->get_var("{MYSQL_USER}") : "no posts";')
        self.write("setup.php", """<?php
            define('WP_INSTALLING', true);
            require __DIR__ . '/wp-config.php';
            require ABSPATH . 'wp-admin/includes/upgrade.php';
            wp_install('Test', 'admin', 'admin@example.invalid', false);
            echo 'installed';""")
        # This does what WordPress's own index.php does, which would load Debian's configuration from /etc.
        self.write("index.php", """<?php
            define('WP_USE_THEMES', true);
            require __DIR__ . '/wp-config.php';
            wp();
            require ABSPATH . WPINC . '/template-loader.php';""")


class Node(Client):
    """An HTTP server. Each request holds a connection for a transaction of 50 ms, so one is open whenever the pool is replaced."""

    def launch(self):
        shared, *drivers = section("Node.js with a database")
        (driver,) = (code for code in drivers if f'require("{self.module}")' in code)
        self.login_file = Path(re.search(r'readFileSync\("(.*?)"', self.adapt(shared))[1])
        script = self.write("server.js", self.adapt(shared + driver) + f"""
            async function transaction() {{
              const connection = await pool.{self.acquire}();
              try {{
                await connection.query("BEGIN");
                await new Promise((resolve) => setTimeout(resolve, 50));
                const result = await connection.query("{self.query}");
                await connection.query("COMMIT");
                return (result.rows ?? result[0])[0].name;
              }} finally {{
                connection.release();
              }}
            }}
            require("node:http").createServer((request, response) => transaction().then(
              (user) => response.end(user), (error) => response.writeHead(500).end(error.message))
            ).listen({self.port}, "127.0.0.1");""")
        return self.programs.start("node", [self.programs.node(), script], self.ids.app,
                                   env={"NODE_PATH": str(self.programs.prefix("node_drivers") / "node_modules")})

    def request(self):
        return self.get("/")


class NodePg(Node):
    module, acquire, query = "pg", "connect", "SELECT session_user AS name"


class NodeMysql2(Node):
    module, acquire, query = "mysql2/promise", "getConnection", MYSQL_USER


class Exporter(Client):
    """The exporter connects for each scrape, so the database's general log shows its user. The collectors need no privileges."""

    def launch(self):
        (command,) = section("mysqld_exporter")
        flags = (f"--web.listen-address=127.0.0.1:{self.port} --no-collect.slave_status "
                 "--no-collect.info_schema.innodb_cmp --no-collect.info_schema.innodb_cmpmem")
        command = self.adapt(command).replace("prometheus-mysqld-exporter", f"prometheus-mysqld-exporter {flags}")
        return self.start_command("mysqld_exporter", command, self.programs.prefix("mysqld_exporter") / "usr/bin")

    def request(self):
        log = Path(self.pool.server.general_log)
        start = log.stat().st_size
        try:
            metrics = self.get("/metrics")
        except http.client.IncompleteRead as error:
            raise ConnectionResetError from error
        assert "\nmysql_up 1\n" in metrics
        assert "\nmysql_exporter_last_scrape_error 0\n" in metrics
        with log.open("rb") as lines:
            lines.seek(start)
            (user,) = set(re.findall(rb"Connect\t(v_\w+)@", lines.read()))
        return user.decode()
