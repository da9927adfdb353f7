"""`leasekeeperd -check` on the kinds of files with which OpenBao's agent is tested."""

import pytest

import configs  # noqa: E402  (its folder is known only now)


@pytest.mark.parametrize("name", configs.names())
def test_check_judges_a_file_of_vault_agent(name):
    assert not list(configs.check_ours(name))
