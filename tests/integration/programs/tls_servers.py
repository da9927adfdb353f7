"""Runs the servers of the table in docs/RECIPES.md, each with its row and the configuration of its section.

This file adds only what the manual leaves to the reader: addresses on loopback, directories, and something to serve.
"""

import contextlib
import hashlib
import http.client
import os
import re
import socket
import ssl
from pathlib import Path

import pymysql

from jvm import JAVA_OPTIONS
from manual import replace_all
from recipes import section
from servers import TOP, MariaDb, free_port, wait_until

NAME = "notes.localhost"
THREADS = 2


def fingerprint(der):
    return hashlib.sha256(der).hexdigest()


class Server:
    """A program and its agent. A subclass has launch(), which starts the program.

    Neither runs as root. The program shares the agent's user only if the hook is a signal, and otherwise reads by its group.
    `hosts` has the host name of each certificate block. The first block is "tls", and the others put their name into the row's paths.
    """

    has_plain_tls = True

    def __init__(self, programs, row, certificates=1):
        self.hosts = {"tls": NAME} | {f"site{number}": f"site{number}.{NAME}" for number in range(1, certificates)}
        self.programs, self.row, self.stand, self.ids = programs, row, programs.stand, programs.stand.ids
        self.agent, self.port, self.process = self.stand.provision().make_agent(), free_port(), None
        self.uid = self.agent.uid if "signal" in row.hcl else self.ids.app
        self.group = self.ids.app_group
        self.home = programs.directory("home", self.uid)
        self.pid_file = self.home / "pid"
        self.context = ssl.create_default_context(cadata=self.stand.pair.root_ca)
        self.replacements = {"/run/leasekeeper/out": self.agent.out, "127.0.0.1:8443": f"127.0.0.1:{self.port}"}
        self.prepare()

    def prepare(self):
        """Write the files that the agent needs, and add to `replacements`."""

    def adapt(self, text, name="tls"):
        if name != "tls":
            text = text.replace("/run/leasekeeper/out/", f"/run/leasekeeper/out/{name}-")
        text = re.sub(r'group = "\w+"', f'group = "{self.group}"', replace_all(text, self.replacements))
        return re.sub(r'pid_file = "[^"]+"', f'pid_file = "{self.pid_file}"', text)

    def recipe(self, index=0, name="tls"):
        return self.adapt(section(self.row.program)[index], name)

    def write(self, name, text, mode=0o644):
        path = self.home / name
        path.write_text(text)
        path.chmod(mode)
        return path

    def run(self, *command, **env):
        self.process = self.programs.start(self.row.program, command, self.uid, env={"HOME": str(self.home), **env})

    def start_agent(self, hcl):
        names, vault = self.stand.names, self.stand.pair.bao.vault()
        role = f"{names.pki_mount}/roles/notes"
        vault.write(role, vault.read(role)["data"] | {"allow_subdomains": True})
        self.agent.config.tls_extra = "mint_burst = 100\n" + self.adapt(hcl)
        self.agent.config.secrets = "".join(f"""
            certificate "{name}" {{
              path = "{names.sign_path}"
              common_name = "{host}"
              mint_burst = 100
              allow {{ user = "{self.ids.app}" }}
              {self.adapt(hcl, name)}
            }}""" for name, host in self.hosts.items() if name != "tls")
        self.agent.start()

    def start(self, hcl):
        self.start_agent(hcl)
        self.launch()
        self.process.wait_for("the first response", self.is_serving, 180)

    def current(self, name="tls"):
        """Return the fingerprint of the agent's certificate."""
        return fingerprint(ssl.PEM_cert_to_DER_cert(self.stand.secret(name)["data"]["certificate"]))

    def rotate(self):
        """Replace all certificates at once, and return the new fingerprint of the first."""
        old = self.agent.versions()
        assert self.agent.ask("POST", "rotate" if len(self.hosts) > 1 else "rotate/tls").status == 202
        wait_until("new certificates",
                   lambda: all(new > old[name] for name, new in self.agent.versions().items() if name in self.hosts))
        return self.current()

    def wait_for_certificates(self):
        for name, host in self.hosts.items():
            self.process.wait_for(f"the new {name}", lambda name=name, host=host: self.is_serving(host) == self.current(name))

    def wait_for_health(self, status):
        """Return the text of the health response."""
        def response():
            answer = self.agent.ask("GET", "health")
            return answer.json()["status"] == status and answer.text

        return self.agent.process.wait_for(f"health to be {status}", response)

    def is_serving(self, host=NAME):
        with contextlib.suppress(OSError, http.client.HTTPException, AssertionError):
            return self.request(host)
        return False

    def request(self, host=NAME):
        """Send a request on a new connection that trusts only the root CA, and return the fingerprint of the server's certificate."""
        with (socket.create_connection(("127.0.0.1", self.port), timeout=30) as plain,
              self.context.wrap_socket(plain, server_hostname=host) as tls):
            certificate = tls.getpeercert(binary_form=True)
            self.converse(tls)
        return fingerprint(certificate)

    def converse(self, tls):
        tls.sendall(f"GET / HTTP/1.1\r\nHost: {tls.server_hostname}:{self.port}\r\nConnection: close\r\n\r\n".encode())
        with http.client.HTTPResponse(tls) as response:
            response.begin()
            assert response.status == 200, response.status
            assert response.read()


class Nginx(Server):
    def launch(self):
        self.process = self.programs.start_nginx(self.home, self.uid, "".join(f"""
            server {{
                listen 127.0.0.1:{self.port} ssl;
                server_name {host};
                {self.recipe(1, name)}
                return 200 hello;
            }}""" for name, host in self.hosts.items()))


class Apache(Server):
    def launch(self):
        prefix = self.programs.prefix("apache")
        modules = "\n".join(f"LoadModule {name}_module {prefix}/usr/lib/apache2/modules/mod_{name}.so"
                            for name in ("mpm_event", "authz_core", "dir", "ssl"))
        self.write("index.html", "hello")
        sites = "".join(f"<VirtualHost *>\nServerName {host}\n{self.recipe(0, name)}</VirtualHost>\n"
                        for name, host in self.hosts.items())
        config = self.write("apache2.conf", f"""
            {modules}
            ServerName {NAME}
            Listen 127.0.0.1:{self.port}
            PidFile {self.pid_file}
            DefaultRuntimeDir {self.home}
            DocumentRoot {self.home}
            ErrorLog {self.home}/error.log
            {sites}
            """)
        self.run(prefix / "usr/sbin/apache2", "-d", self.home, "-f", config, "-DFOREGROUND")


class HaProxy(Server):
    """Unless the hook is a signal, the master process runs as root and the worker as another user, as in Debian's package."""

    def prepare(self):
        self.replacements |= {"/run/haproxy/": f"{self.home}/", "/etc/leasekeeper": self.home,
                              "user leasekeeper": f"uid {self.agent.uid}"}
        self.write("haproxy-set-cert.sh", self.adapt(Path(TOP, "docs/examples/haproxy-set-cert.sh").read_text()))

    def launch(self):
        is_root = self.uid != self.agent.uid
        (crt,) = re.findall(r"bind :8443 ssl (crt \S+)", section("HAProxy")[0])
        others = " ".join(self.adapt(crt, name) for name in self.hosts if name != "tls")
        recipe = self.recipe().replace(":8443", f"127.0.0.1:{self.port}").rstrip()
        confinement = f"uid {self.uid}\ngid {self.uid}\nchroot {self.home}" if is_root else ""
        config = self.write("haproxy.cfg", f"""
            global
                maxconn 100
                {confinement}
            {recipe} {others}
                mode http
                timeout client 30s
                http-request return content-type text/plain string hello\n""")
        command = [self.programs.prefix("haproxy") / "usr/sbin/haproxy", "-W", "-f", config, "-p", self.pid_file]
        self.process = self.programs.start("HAProxy", command, None if is_root else self.uid)


class Caddy(Server):
    def prepare(self):
        self.program = self.programs.prefix("caddy") / "usr/bin/caddy"
        self.config = self.write("Caddyfile", f"""{{
                admin 127.0.0.1:{free_port()}
                auto_https off
                ocsp_stapling off
            }}
            https://{NAME}:{self.port} {{
                bind 127.0.0.1
                {self.recipe()}
                respond hello
            }}\n""")
        self.replacements |= {'"caddy", ': f'"{self.program}", ', "/etc/caddy/Caddyfile": self.config}

    def launch(self):
        self.run(self.program, "run", "--config", self.config, "--pidfile", self.pid_file)


class Traefik(Server):
    def launch(self):
        router = "http: {routers: {all: {rule: Path(`/`), service: ping@internal, tls: {}}}}\n"
        config = self.write("dynamic.yml", self.recipe() + router)
        self.run(self.programs.prefix("traefik") / "bin/traefik",
                 "--global.checkNewVersion=false", "--global.sendAnonymousUsage=false",
                 f"--entryPoints.notes.address=127.0.0.1:{self.port}", "--ping.manualRouting=true", "--ping.entryPoint=notes",
                 f"--providers.file.filename={config}")
        self.write("pid", f"{self.process.pid}\n")


class NodeExporter(Server):
    def launch(self):
        self.run(self.programs.prefix("node_exporter") / "usr/bin/prometheus-node-exporter", "--collector.disable-defaults",
                 f"--web.listen-address=127.0.0.1:{self.port}", f"--web.config.file={self.write('web.yml', self.recipe())}")


class Valkey(Server):
    client_authentication = "tls-auth-clients no"

    def launch(self):
        config = self.write("valkey.conf", f"""
            bind 127.0.0.1
            port 0
            tls-port {self.port}
            {self.client_authentication}
            dir {self.home}
            save ""
            {self.recipe()}""")
        self.run(self.programs.prefix("valkey") / "bin/valkey-server", config)

    def converse(self, tls):
        tls.sendall(b"PING\r\n")
        assert tls.recv(100) == b"+PONG\r\n"


class ConfiguredMariaDb(MariaDb):
    """Reads only `defaults_file`, and looks up the names of users only in `passwd`."""

    defaults_file = passwd = None

    def _command(self):
        program, _no_defaults, *options = super()._command()
        return ["env", "LD_PRELOAD=libnss_wrapper.so", f"NSS_WRAPPER_PASSWD={self.passwd}", "NSS_WRAPPER_GROUP=/etc/group",
                program, f"--defaults-file={self.defaults_file}", *options]


class MariaDbServer(Server):
    has_plain_tls = False

    def prepare(self):
        self.database = ConfiguredMariaDb(self.stand.scratch, f"{self.stand.tag}-mariadb")
        self.port = self.database.port
        self.group = self.database.uid if self.ids.enforced else self.ids.app_group
        self.agent.prefix = self.ids.prefix(self.agent.uid, [self.ids.app_group, self.group])
        self.replacements |= {'["mariadb"': f'["mariadb", "--no-defaults", "--socket={self.database.socket}"',
                              "127.0.0.1:3306": f"127.0.0.1:{self.port}"}

    def launch(self):
        self.database.defaults_file = self.write("my.cnf", self.recipe())
        self.database.passwd = self.write("passwd", f"leasekeeper:x:{self.agent.uid}:{self.agent.uid}::/:/bin/false\n")
        try:
            self.database.start()
        finally:
            self.process = self.database.process
            self.programs.processes.append(self.process)
        self.database.sql(self.recipe(1) + "CREATE USER client@'127.0.0.1' REQUIRE SSL;")

    def request(self, host=NAME):
        with pymysql.connect(host="127.0.0.1", port=self.port, user="client", ssl=self.context) as connection:
            assert connection.cursor().execute("SELECT 1") == 1
            return fingerprint(connection._sock.getpeercert(binary_form=True))


class Tomcat(Server):
    def prepare(self):
        password = self.home / "keystore-password"
        password.write_text("not the default\n")
        self.ids.give(password, os.geteuid(), 0o640, self.ids.app_group)
        self.replacements["/etc/keystore-password"] = password

    def launch(self):
        for name in ("conf", "ROOT"):
            (self.home / name).mkdir()
            self.ids.give(self.home / name, self.uid, 0o755)
        self.write("ROOT/index.html", "hello")
        self.write("conf/web.xml", """<web-app metadata-complete="true">
            <absolute-ordering />
            <servlet>
                <servlet-name>files</servlet-name><servlet-class>org.apache.catalina.servlets.DefaultServlet</servlet-class>
            </servlet>
            <servlet-mapping><servlet-name>files</servlet-name><url-pattern>/</url-pattern></servlet-mapping>
            <welcome-file-list><welcome-file>index.html</welcome-file></welcome-file-list>
        </web-app>""")
        listener = re.sub(r'checkPeriod="\d+"', 'checkPeriod="1"', self.recipe())
        # The port -1 switches off the shutdown port.
        self.write("conf/server.xml", f"""<Server port="-1" periodicEventDelay="1">
            {listener}
            <Service name="Catalina">
                <Connector address="127.0.0.1" port="{self.port}" SSLEnabled="true">
                    <SSLHostConfig>{self.recipe(1)}</SSLHostConfig>
                </Connector>
                <Engine name="Catalina" defaultHost="localhost">
                    <Host name="localhost" autoDeploy="false" deployOnStartup="false">
                        <Context path="" docBase="{self.home}/ROOT"><JarScanner scanClassPath="false" /></Context>
                    </Host>
                </Engine>
            </Service>
        </Server>""")
        tomcat = self.programs.prefix("tomcat") / "usr/share/tomcat10"
        self.run("java", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", f"-Dcatalina.home={tomcat}", f"-Dcatalina.base={self.home}",
                 "-cp", f"{tomcat}/bin/bootstrap.jar:{tomcat}/bin/tomcat-juli.jar", "org.apache.catalina.startup.Bootstrap", "start")


class SpringBoot(Server):
    def launch(self):
        self.run("java", *JAVA_OPTIONS, "-XX:-UsePerfData", f"-Djava.io.tmpdir={self.home}",
                 "-jar", self.programs.prefix("spring") / "app.jar", "--server.address=127.0.0.1", f"--server.port={self.port}",
                 f"--spring.config.location={self.write('application.properties', self.recipe())}",
                 "--spring.autoconfigure.exclude=org.springframework.boot.autoconfigure.jdbc.DataSourceAutoConfiguration")


class NodeJs(Server):
    def launch(self):
        script = self.recipe()
        assert "listen(8443)" in script
        self.run(self.programs.node(), self.write("server.js", script.replace("listen(8443)", f'listen({self.port}, "127.0.0.1")')))


class DirectoryWatcher(Server):
    """Node.js with inotify on a file of a `directory` block. It renews the watch after each event, as libraries for watching do."""

    def launch(self):
        self.run(self.programs.node(), self.write("server.js", f"""
            const fs = require("node:fs"), cert = "{self.agent.out}/tls/cert.pem", key = "{self.agent.out}/tls/key.pem";
            const load = () => ({{ cert: fs.readFileSync(cert), key: fs.readFileSync(key) }});
            const server = require("node:https").createServer(load(), (_, response) => response.end("hello"));
            (function watch() {{
                const watcher = fs.watch(cert, () => {{ watcher.close(); watch(); server.setSecureContext(load()); }});
            }})();
            server.listen({self.port}, "127.0.0.1");"""))


SERVERS = {"nginx": Nginx, "Apache": Apache, "HAProxy": HaProxy, "Caddy": Caddy, "Traefik": Traefik, "node_exporter": NodeExporter,
           "Valkey": Valkey, "MariaDB": MariaDbServer, "Tomcat": Tomcat, "Spring Boot": SpringBoot, "Node.js": NodeJs}
