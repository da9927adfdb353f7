"""Prepares an agent for one of the methods in login_methods.py, and counts its logins."""

from lease_support import CALM, Made


def logins(made, method):
    return sum(1 for e in made.entries() if e["type"] == "response"
               and e["request"]["path"].startswith(f"auth/{method.mount}/login") and (e.get("response") or {}).get("auth"))


def make(stand, kind, more=""):
    """Return: (the method, an agent that is not started yet, what OpenBao is asked)."""
    stand.provision(**CALM)
    method = kind(stand)
    agent = stand.make_agent(grace="1s")
    agent.config.method = method.block(agent, more)
    agent.write_config()
    return method, agent, Made(stand)


def lasting(kind):
    """Return: the same method, with tokens that outlast the test."""
    class Lasting(kind):
        def set_up(self, vault):
            self.token.update(token_ttl="1h", token_max_ttl="24h")
            super().set_up(vault)
    return Lasting
