"""OpenBao denies a mount lookup that leads from vault.namespace into a child namespace, so the agent asks that namespace."""

import pytest
from servers import is_vault
from test_vault_engines import V2_VALUE, s  # noqa: F401

pytestmark = pytest.mark.skipif(is_vault(), reason="namespaces are an Enterprise feature")


@pytest.mark.parametrize("child", ["shop", "shop/eu"])
def test_kv_version_2_path_needs_no_data_segment(s, child):  # noqa: F811
    parent = ""
    for name in (s.tag, *child.split("/")):
        s.vault.write(f"{parent}sys/namespaces/{name}")
        parent += f"{name}/"
    kv = s.mount("kv", "kv-v2", prefix=parent)
    for name in ("a", "b"):
        s.put(f"{parent}{kv}/data/{name}", {"data": {"p": f"value-{name}"}})
    s.configure(s.secret("block", f"{kv}/a", f'namespace = "{child}"') + s.template("out", f'"{child}/{kv}/b"', V2_VALUE),
                namespace=s.tag)
    s.start(s.printed_policy(), prefix=f"{s.tag}/")
    s.expect("block", "value-a")
    s.expect("out", "value-b")
    assert "failed" not in s.agent.log()
    s.stop()
    assert s.agent.run("-check=live") == 0 and "2 identical" in s.agent.log(), s.agent.log()
