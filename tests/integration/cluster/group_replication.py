"""A MySQL Group Replication cluster of three real members on loopback, in single-primary mode."""

import signal

from servers import MySql, Scratch, wait_until

GROUP_NAME = "6c6b6e6f-7465-4773-8000-000000000001"


class Member(MySql):
    """One member. Group traffic uses the SQL port, because XCom's own listener would bind to all addresses."""

    def __init__(self, scratch: Scratch, number: int) -> None:
        super().__init__(scratch, f"member{number}")
        self.address = f"127.0.0.1:{self.port}"
        self.options = [
            f"--server-id={number}", "--gtid-mode=ON", "--enforce-gtid-consistency=ON", "--relay-log=relay",
            "--report-host=127.0.0.1", "--sync-binlog=0", "--innodb-flush-log-at-trx-commit=2",
            "--plugin-load-add=group_replication.so", f"--group-replication-group-name={GROUP_NAME}",
            "--group-replication-start-on-boot=OFF", "--group-replication-communication-stack=MYSQL",
            f"--group-replication-local-address={self.address}", "--group-replication-ssl-mode=REQUIRED",
            "--group-replication-recovery-use-ssl=ON", "--group-replication-member-expel-timeout=0"]

    def is_running(self) -> bool:
        return bool(self.process and self.process.running())

    def state(self) -> str:
        rows = self.sql("SELECT MEMBER_STATE FROM performance_schema.replication_group_members WHERE MEMBER_ID = @@server_uuid")
        return str(rows[0][0]) if rows else "OFFLINE"

    def is_primary(self) -> bool:
        return self.is_running() and self.state() == "ONLINE" and self.sql("SELECT @@read_only") == [["0"]]

    def join(self, members: list["Member"], bootstrap: bool = False) -> None:
        seeds = ",".join(member.address for member in members)
        self.sql(f"SET GLOBAL group_replication_group_seeds = '{seeds}';"
                 f"SET GLOBAL group_replication_bootstrap_group = {int(bootstrap)};"
                 "START GROUP_REPLICATION USER = 'replication', PASSWORD = 'replication';"
                 "SET GLOBAL group_replication_bootstrap_group = 0")
        wait_until(f"{self.name} to be online", lambda: self.state() == "ONLINE", 120, 0.5)


class Group:
    """Three members. Call start() first."""

    def __init__(self, scratch: Scratch) -> None:
        self.members = [Member(scratch, number) for number in (1, 2, 3)]

    def start(self) -> None:
        for member in self.members:
            member.start()
            member.sql("SET sql_log_bin = 0; CREATE USER replication IDENTIFIED BY 'replication';"
                       "GRANT REPLICATION SLAVE, CONNECTION_ADMIN, BACKUP_ADMIN, GROUP_REPLICATION_STREAM ON *.* TO replication;"
                       "CHANGE REPLICATION SOURCE TO SOURCE_USER = 'replication', SOURCE_PASSWORD = 'replication' "
                       "FOR CHANNEL 'group_replication_recovery'")
            member.join(self.members, bootstrap=member is self.members[0])

    def primary(self) -> Member:
        """Waits until a member accepts writes."""
        member: Member = wait_until("a primary", lambda: next((m for m in self.members if m.is_primary()), None), 90, 0.5)
        return member

    def heal(self) -> None:
        """Brings back the members that a test stopped."""
        self.primary()
        for member in self.members:
            if not member.is_running():
                member.start()
            if member.state() != "ONLINE":
                member.sql("STOP GROUP_REPLICATION")
                member.join(self.members)

    def stop(self) -> None:
        for member in self.members:
            member.stop(signal.SIGKILL)
