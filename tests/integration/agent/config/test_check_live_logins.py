"""-check=live agrees with the agent for each login method. The cloud logins are tested beside their fake services."""

import pytest
from lease_support import accessor, token_lives
from live_check import count_revocations, run_check
from login_methods import Cert, Jwt, Kubernetes, Ldap, UserPass
from login_support import lasting, logins, make

pytestmark = pytest.mark.vault


@pytest.mark.parametrize("mode", [pytest.param([], marks=pytest.mark.slow, id="native"), pytest.param(["agent"], id="agent")])
@pytest.mark.parametrize("kind", [Jwt, Cert, Kubernetes, UserPass, Ldap])
def test_check_predicts_the_login_and_leaves_the_credential(stand, kind, mode):
    method, agent, made = make(stand, lasting(kind))
    agent.words = mode
    method.put(agent, method.bad())
    assert method.refusal in run_check(agent, 1)["login"]
    agent.launch().wait_log(method.refusal)
    agent.stop()

    credential, revocations = method.good(), count_revocations(stand.bao)
    method.put(agent, credential)
    assert run_check(agent, 0)["login"].startswith(f"ok: {kind.kind}; the check's token expires by itself")
    assert method.needle(credential) not in agent.log()
    assert (logins(made, method), count_revocations(stand.bao), list(stand.users())) == (1, revocations, [])
    agent.launch().wait_ready()

    # The agent may have removed the file by now. Its own token must survive the check in either case.
    token = accessor(stand)
    agent.stop()
    run_check(agent, 0)
    assert token_lives(stand, token)
